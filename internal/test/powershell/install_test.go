//go:build unix

package powershell

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

const (
	typed      = " -Password (Read-Host -AsSecureString)"
	nodes      = "-Nodes 10.0.0.1:6379, 10.0.0.2:6379, 10.0.0.3:6379"
	production = nodes + " -Address 10.0.0.2 -Clients 10.0.1.11, 10.0.2.0/24"
	licensed   = " -LicenseFile license.txt"
	nodeFolder = "Program Data/redlock-node-6379"
	nodeConfig = nodeFolder + "/memurai.conf"
)

// restarts returns what was done to services, and the pauses between.
func (r result) restarts() string {
	steps := regexp.MustCompile(`(?m)^(start|stop|sleep) .*`).FindAllString(r.calls, -1)
	return strings.ReplaceAll(strings.Join(steps, ", "), "redlock-node-", "")
}

func TestPowerShellScript(t *testing.T) {
	t.Parallel()
	s := newSession(t)
	for name, test := range map[string]func(*testing.T, *machine){
		"sets up a production node":                setsUpAProductionNode,
		"gives an application host its config":     givesAnApplicationHostItsConfig,
		"admits the node machines":                 admitsTheNodeMachines,
		"takes a list as one string":               takesAListAsOneString,
		"has a node come back by itself":           hasANodeComeBackByItself,
		"adds recovery to a running node":          addsRecoveryToARunningNode,
		"starts trial nodes without a delay":       startsTrialNodesWithoutADelay,
		"restarts a node that came back too early": restartsANodeThatCameBackTooEarly,
		"changes nothing the second time":          changesNothingTheSecondTime,
		"changes rights without a restart":         changesRightsWithoutARestart,
		"restarts one node at a time":              restartsOneNodeAtATime,
		"restarts no node while one is down":       restartsNoNodeWhileOneIsDown,
		"installs, keeps and renews a license":     installsKeepsAndRenewsALicense,
		"keeps a license that was added by hand":   keepsALicenseThatWasAddedByHand,
		"warns of the license for development":     warnsOfTheLicenseForDevelopment,
		"gives older versions no license":          givesOlderVersionsNoLicense,
		"gives a port of Redis no license":         givesAPortOfRedisNoLicense,
		"remembers its program":                    remembersItsProgram,
		"removes nodes whose program is gone":      removesNodesWhoseProgramIsGone,
		"turns snapshots off":                      turnsSnapshotsOff,
		"changes nothing with WhatIf":              changesNothingWithWhatIf,
		"removes what it made":                     removesWhatItMade,
		"keeps what was added or replaced":         keepsWhatWasAddedOrReplaced,
		"stops at a failing program and resumes":   stopsAtAFailingProgramAndResumes,
		"refuses bad parameters":                   refusesBadParameters,
	} {
		t.Run(name, func(t *testing.T) { test(t, s.newMachine(t)) })
	}
}

// pwsh -File passes a list in this way.
func takesAListAsOneString(t *testing.T, m *machine) {
	m.install(production + typed)
	want := m.state()
	m.install("-Nodes '10.0.0.1:6379,10.0.0.2:6379,10.0.0.3:6379' -Address 10.0.0.2 -Clients '10.0.1.11, 10.0.2.0/24'")
	assert.Equal(t, want, m.state())
	m.refuse("-Nodes '10.0.0.1:6379,'", "Nodes")
}

func setsUpAProductionNode(t *testing.T, m *machine) {
	r := m.install(production + typed)
	const closed = " /inheritance:r /grant *S-1-5-32-544:(OI)(CI)F *S-1-5-18:(OI)(CI)F *S-1-5-20:(OI)(CI)"
	assert.Contains(t, r.calls, m.path("Program Data/redlock")+closed+"R\n")
	assert.Contains(t, r.calls, m.path(nodeFolder)+closed+"M\n")
	assert.Equal(t, "start 6379", r.restarts())
	assert.Contains(t, m.read("service-redlock-node-6379"), m.path(nodeFolder+"/memurai.conf"))
	assert.Regexp(t, `\nInbound Allow TCP 6379\n10.0.1.11 10.0.2.0/24 10.0.0.1 10.0.0.2 10.0.0.3$`, m.read("rule-redlock-node-6379"))
	assert.Regexp(t, `^bind 10.0.0.2 127.0.0.1\nport 6379\n`, m.read(nodeConfig))
	assert.Regexp(t, `^# .*\nnodes: \["10.0.0.1:6379", "10.0.0.2:6379", "10.0.0.3:6379"\]\n`, m.read(configFile))
	assert.NotContains(t, r.output+r.calls, m.read("typed"))
}

func givesAnApplicationHostItsConfig(t *testing.T, m *machine) {
	assert.NotContains(t, m.install(nodes+typed).calls, "redlock-node")
	assert.Contains(t, m.read(configFile), `password: "a-typed-password"`)
}

func admitsTheNodeMachines(t *testing.T, m *machine) {
	for parameters, admitted := range map[string]string{
		nodes + " -Clients 10.0.1.11, 10.0.0.3":                                      "10.0.1.11 10.0.0.3 10.0.0.1 10.0.0.2",
		"-Nodes 10.0.0.1.test:6379, 10.0.0.2:6379, 10.0.0.3:7000 -Clients 10.0.1.11": "10.0.1.11 10.0.0.2 10.0.0.3",
		"-Nodes 10.0.0.2:6379 -Clients 10.0.1.11":                                    "10.0.1.11 10.0.0.2",
	} {
		m.install(parameters + " -Address 10.0.0.2" + typed)
		assert.Equal(t, admitted, strings.Split(m.read("rule-redlock-node-6379"), "\n")[2], parameters)
	}
}

const recovery = "sc config redlock-node-6379 start= delayed-auto\n" +
	"sc failure redlock-node-6379 reset= 3600 actions= restart/5000/restart/30000\n" +
	"sc failureflag redlock-node-6379 1\n"

func hasANodeComeBackByItself(t *testing.T, m *machine) {
	assert.Contains(t, m.install(production+typed).calls, recovery)
}

func addsRecoveryToARunningNode(t *testing.T, m *machine) {
	m.write("fail-sc", "")
	assert.Contains(t, m.refuse(production+typed, "failed with status 5: Access is denied.").output, "sc.exe")
	m.remove("fail-sc")
	r := m.install(production)
	assert.Contains(t, r.calls, recovery)
	assert.Empty(t, r.restarts())
}

func startsTrialNodesWithoutADelay(t *testing.T, m *machine) {
	calls := m.install("").calls
	for _, port := range []string{"6379", "6380", "6381"} {
		assert.Contains(t, calls, strings.NewReplacer("6379", port, "delayed-", "").Replace(recovery))
	}
}

func restartsANodeThatCameBackTooEarly(t *testing.T, m *machine) {
	m.install(production + typed)
	m.remove("running-redlock-node-6379")
	m.write("recovers-redlock-node-6379", "")
	m.write("typed", "another-password")
	assert.Equal(t, "stop 6379, start 6379", m.install(production+typed).restarts())
}

func changesNothingTheSecondTime(t *testing.T, m *machine) {
	assert.Equal(t, "start 6379, start 6380, start 6381", m.install("").restarts())
	assert.Regexp(t, `password: "[0-9A-F]{48}"`, m.read(configFile))
	assert.NoFileExists(t, m.path("rule-redlock-node-6379"))
	m.write(nodeFolder+"/appendonly.aof", "locks")
	m.write(configFile, m.read(configFile)+"prefix: app1\n")
	before := m.state()
	assert.Empty(t, m.install("").restarts())
	assert.Equal(t, before, m.state())
	m.refuse("-Ports 6379, 6380", "leave out redlock-node-6381")
}

func changesRightsWithoutARestart(t *testing.T, m *machine) {
	m.install(production + typed)
	changed := nodes + " -Address 10.0.0.2 -Clients 10.0.1.12"
	r := m.install(changed + ` -TaskAccount 'CORP\jobs$'`)
	assert.Empty(t, r.restarts())
	assert.Regexp(t, `\n10.0.1.12 10.0.0.1 10.0.0.2 10.0.0.3$`, m.read("rule-redlock-node-6379"))
	assert.Regexp(t, `/remove:g \*S-1-5-20\n.* CORP\\jobs\$:\(OI\)\(CI\)R\n`, r.calls)
	assert.NotContains(t, m.install(changed).calls, "S-1-5-20", "the account is kept")
}

func restartsOneNodeAtATime(t *testing.T, m *machine) {
	m.install(typed)
	m.remove("running-redlock-node-6381")
	m.write("typed", "A-Typed-Password")
	assert.Equal(t, "start 6381, sleep 70, stop 6379, start 6379, sleep 70, stop 6380, start 6380",
		m.install(typed).restarts())
}

func restartsNoNodeWhileOneIsDown(t *testing.T, m *machine) {
	m.install("")
	m.write("fail-redlock-node-6379", "")
	assert.Equal(t, "stop 6379, start 6379", m.refuse(typed, "redlock-node-6379 did not start").restarts())
	m.remove("fail-redlock-node-6379")
	m.write("crash-redlock-node-6379", "")
	assert.Equal(t, "start 6379"+strings.Repeat(", sleep 1", 30), m.refuse("", "see memurai.log in").restarts())
	m.remove("crash-redlock-node-6379")
	m.write("dies-later", "redlock-node-6379")
	assert.Equal(t, "start 6379, sleep 70", m.refuse("", "port 6379 is down").restarts())
	m.remove("dies-later")
	m.install("")
	assert.Contains(t, m.read("Program Data/redlock-node-6381/memurai.conf"), "a-typed-password")
}

func givesAPortOfRedisNoLicense(t *testing.T, m *machine) {
	m.write("redis-server.exe", m.read("Program Files/Memurai/memurai.exe"))
	assert.NotContains(t, m.install("-Memurai ./redis-server.exe").output, "ten days")
	assert.Contains(t, m.install("-Memurai ./redis-server.exe -LicenseFile license.txt").output, "left out")
	assert.NotContains(t, m.read("Program Data/redlock-node-6379/memurai.conf"), "license-file")
}

func remembersItsProgram(t *testing.T, m *machine) {
	const usual, program, service = "Program Files/Memurai/memurai.exe", "My Tools/redis-server.exe", "service-redlock-node-6379"
	m.write(program, m.read(usual))
	m.remove(usual)
	for _, quote := range []string{`"`, ""} {
		m.install("-Ports 6379 -Memurai './" + program + "'")
		m.write(service, strings.Replace(m.read(service), "memurai.exe", quote+m.path(program)+quote, 1))
		assert.NotContains(t, m.install("-Ports 6379").output, "ten days")
		assert.Contains(t, fmt.Sprint(m.install("-Remove").calls), "--service-uninstall")
	}
}

func removesNodesWhoseProgramIsGone(t *testing.T, m *machine) {
	m.install("")
	m.remove("Program Files/Memurai/memurai.exe")
	m.install("-Remove")
	assert.NoFileExists(t, m.path("service-redlock-node-6381"))
}

func turnsSnapshotsOff(t *testing.T, m *machine) {
	m.install("")
	assert.Contains(t, m.read("Program Data/redlock-node-6379/memurai.conf"), "\nsave \"\"\n")
}

func installsKeepsAndRenewsALicense(t *testing.T, m *machine) {
	const copied, license = nodeFolder + "/memurai-license.txt", "\xff\xfel\x00\r\n"
	m.write("license.txt", license)
	assert.Empty(t, m.install(production+typed+licensed).output)
	line := "\nlicense-file \"" + m.path(copied) + "\"\n"
	assert.Contains(t, m.read(nodeConfig), line, "in the folder that the node's account may read")
	assert.Equal(t, license, m.read(copied))
	assert.Empty(t, m.install(production+licensed).restarts())

	m.remove("license.txt")
	r := m.install(production)
	assert.Empty(t, r.output+r.restarts())
	m.write("typed", "another-password")
	assert.Equal(t, "stop 6379, start 6379", m.install(production+typed).restarts())
	assert.Contains(t, m.read(nodeConfig), line)
	assert.Equal(t, license, m.read(copied))

	m.write("license.txt", "for next year")
	assert.Equal(t, "stop 6379, start 6379", m.install(production+licensed).restarts())
	assert.Equal(t, "for next year", m.read(copied))
}

func keepsALicenseThatWasAddedByHand(t *testing.T, m *machine) {
	const line = `License-File "C:/licenses/ours.txt"`
	m.install(production + typed)
	m.write(nodeConfig, line+"\r\n"+m.read(nodeConfig)+"# license-file old.txt\r\n")
	assert.Empty(t, m.install(production).output)
	assert.True(t, strings.HasSuffix(m.read(nodeConfig), "\n"+line+"\n"), m.read(nodeConfig))
	m.install(production + licensed)
	assert.NotContains(t, m.read(nodeConfig), line)
}

func warnsOfTheLicenseForDevelopment(t *testing.T, m *machine) {
	assert.Empty(t, m.install(nodes+typed).output, "an application host has no node")
	for _, version := range []string{"4.2", "8.0", "0.0"} {
		m.write("memurai-version", version)
		assert.Contains(t, m.install(production).output, "stops the node after ten days", version)
		assert.NotContains(t, m.read(nodeConfig), "license-file")
	}
}

func givesOlderVersionsNoLicense(t *testing.T, m *machine) {
	m.install(production + typed + licensed)
	m.write("memurai-version", "4.1")
	assert.Contains(t, m.install(production+licensed).output, "-LicenseFile is left out")
	assert.NotContains(t, m.read(nodeConfig), "license-file")
	assert.Empty(t, m.install(production).output)
}

func changesNothingWithWhatIf(t *testing.T, m *machine) {
	preview := func(parameters string) {
		before := m.state()
		r := m.install(parameters + " -WhatIf")
		assert.Contains(t, r.output, "redlock-node-6379")
		assert.NotContains(t, r.output, m.read("typed"))
		assert.Empty(t, r.calls)
		assert.Equal(t, before, m.state())
	}
	preview(production + typed + licensed)
	m.install(production + typed)
	m.write("typed", "another-password")
	preview(nodes + " -Address 10.0.0.1 -Clients 10.0.1.12" + typed)
	preview("-Remove")
}

func removesWhatItMade(t *testing.T, m *machine) {
	m.write("service-Memurai", "memurai.exe --service-run")
	before := m.state()
	m.install(production + typed + licensed)
	m.write(nodeFolder+"/appendonlydir/1.aof", "locks")
	m.install("-Remove")
	assert.Equal(t, before, m.state())
	assert.Empty(t, m.install("-Remove").calls)
}

func keepsWhatWasAddedOrReplaced(t *testing.T, m *machine) {
	m.install(production + typed)
	files := []string{configFile, "Program Data/redlock/ca.pem", "service-redlock-node-6379", "rule-redlock-node-6379"}
	for _, name := range files {
		m.write(name, "the user's")
	}
	assert.Empty(t, m.install("-Remove").calls)
	for _, name := range files {
		assert.Equal(t, "the user's", m.read(name))
	}
}

func stopsAtAFailingProgramAndResumes(t *testing.T, m *machine) {
	m.write("fail-icacls", "")
	before := m.state()
	assert.Contains(t, m.refuse(typed, "failed with status 5: Access is denied.").output, "icacls.exe")
	assert.Equal(t, before, m.state(), "no password is written to an open folder")
	m.remove("fail-icacls")

	m.write("fail-memurai", "")
	r := m.refuse(typed, "failed with status 1: Bad directive")
	assert.NotContains(t, r.output, m.read("typed"))
	assert.Empty(t, r.restarts())
	m.remove("fail-memurai")
	assert.Equal(t, "start 6379, start 6380, start 6381", m.install("").restarts())
}

func refusesBadParameters(t *testing.T, m *machine) {
	before := m.state()
	for parameters, message := range map[string]string{
		production:                                      "-Password is missing",
		"-Password ([securestring]::new())":             "-Password is empty",
		"-Password in-the-open":                         "Password",
		nodes + " -Address 10.0.0.2":                    "-Clients is missing",
		nodes + " -Clients 10.0.1.11":                   "-Clients needs an -Address",
		nodes + " -Address 10.0.0.4 -Clients 10.0.1.11": "exactly one node",
		nodes + " -Address 10.0.0.2 -Clients Any":       "Clients",
		"-Nodes 10.0.0.1":                               "Nodes",
		"-Ports 6379, 6380, 6379":                       "listed twice",
		"-LicenseFile nowhere.txt":                      "nowhere.txt is missing or empty",
		"-LicenseFile scripts":                          "scripts is missing or empty",
		"-LicenseFile ''":                               "LicenseFile",
		"-Memurai nowhere.exe":                          "nowhere.exe is missing",
	} {
		assert.Empty(t, m.refuse(parameters, message).calls, parameters)
	}
	assert.Equal(t, before, m.state())
}

func TestPowerShellScriptLeavesForeignThingsAlone(t *testing.T) {
	t.Parallel()
	s := newSession(t)
	for file, message := range map[string]string{
		configFile:                         "the config ",
		"Program Data/redlock/ca.pem":      "the folder ",
		nodeFolder + "/memurai.conf":       "the folder ",
		nodeFolder + "/made-by-script.txt": "the folder ", // in a folder that an ordinary user owns
		"service-redlock-node-6379":        "the service redlock-node-6379",
		"rule-redlock-node-6379":           "the firewall rule redlock-node-6379",
		"listener-6379":                    "the program that listens on port 6379",
	} {
		t.Run(file, func(t *testing.T) {
			m := s.newMachine(t)
			m.write(file, "the user's")
			before := m.state()
			assert.Empty(t, m.refuse(production+typed, "did not make "+message).calls)
			assert.Empty(t, m.install("-Remove").calls)
			assert.Equal(t, before, m.state())
		})
	}
}
