package main

import (
	"cmp"
	"fmt"
	"runtime/debug"
	"strings"

	"github.com/spf13/cobra"

	"github.com/redlock-go/redlock/cmd/redlock/internal/ask"
	"github.com/redlock-go/redlock/cmd/redlock/internal/cli"
	"github.com/redlock-go/redlock/cmd/redlock/internal/run"
	"github.com/redlock-go/redlock/internal/config"
)

// execute runs a command line and returns the exit status; an error is printed, in one line.
func execute(a *cli.App, args []string) int {
	root := command(a)
	root.SetArgs(args)
	err := root.Execute()
	if text := cli.ErrorLine(err); text != "" {
		if origin := a.Origin(); origin != "" && cli.StatusOf(err) != cli.ExitUsage {
			text += "; " + origin
		}
		fmt.Fprintln(a.Err, text)
	}
	return cli.StatusOf(err)
}

const (
	long = `redlock holds locks on several independent Redis nodes (Redis, Valkey, Memurai). A lock is held if
a majority of the nodes stores it, so a minority of them may fail.

A node that has just started may have forgotten locks, so it has no vote for one --ttl (or
--max-ttl). If all nodes started together, redlock waits only for their first 2s, in which each
redlock run restores its lock. Nothing restores a lock of redlock acquire: to protect it, use
--restart-guard strict, which makes no such exception. For a single server that fails over,
--restart-guard brief waits only 2s in any case.

Nodes are host:port, or URLs like redis://user@host:port/database, with rediss:// for TLS. A
Sentinel set or a Cluster is one node, with rediss+ for TLS:

    redis+sentinel://host:26379?master_name=NAME&addr=host2:26379
    redis+cluster://host:7000?addr=host2:7000

The parameters of go-redis for pools, timeouts, retries and the protocol are accepted and ignored.
Separate the nodes by commas in --nodes or in REDLOCK_NODES, or list them in a config file:

    nodes: [10.0.0.1:6379, 10.0.0.2:6379, 10.0.0.3:6379]
    # All others are optional:
    username: locks
    password: '…'               # then only you should be able to read the file: chmod 600
    cacert: /etc/redlock/ca.pem # TLS; also cert, key, sni, insecure and tls, like the flags
    prefix: "app1:"             # like --prefix; also node-timeout, max-ttl and restart-guard

The config file is --config, $REDLOCK_CONFIG, ~/.config/redlock/config.yaml or
/etc/redlock/config.yaml, in that order (on Windows %AppData%\redlock\config.yaml, then
%ProgramData%\redlock\config.yaml). A flag comes before the environment, and that before the file.
Files may be in UTF-8 or UTF-16, with any line endings. Values are used literally: variables like
${APP} are not expanded, and cause a warning.

The password comes from REDLOCK_PASSWORD, from the file that REDLOCK_PASSWORD_FILE names, from
REDLOCK_NODES or from the config file. --nodes takes none: every user of a machine can read command
lines. The user's name comes from REDLOCK_USERNAME, from the URLs or from the config file.`

	examples = `  sh:          export REDLOCK_NODES=10.0.0.1:6379,10.0.0.2:6379,10.0.0.3:6379
               redlock run --exit-held 0 --min-hold 5m --max-hold 1h nightly -- ./report.sh
  PowerShell:  $env:REDLOCK_NODES = "10.0.0.1:6379,10.0.0.2:6379,10.0.0.3:6379"
               redlock run --min-hold 5m --max-hold 1h nightly -- powershell -NonInteractive -File report.ps1`
)

func command(a *cli.App) *cobra.Command {
	root := &cobra.Command{
		Use:           "redlock [command]",
		Short:         "Locks on several Redis nodes, for the command line",
		Long:          long,
		Example:       examples,
		Version:       version(),
		SilenceErrors: true,
		SilenceUsage:  true,
		Args:          cobra.ArbitraryArgs,
		RunE:          unknownCommand,
	}
	root.PersistentPreRun = func(c *cobra.Command, _ []string) { a.Command = c }
	root.SetFlagErrorFunc(flagError)
	root.SetUsageFunc(func(c *cobra.Command) error { return cli.WriteUsage(c.OutOrStdout(), c) })
	root.SetIn(a.In)
	root.SetOut(a.Out)
	root.SetErr(a.Err)
	root.Flags().Bool("version", false, "print the version") // cobra's own would take -v, which is verbose to others
	a.Nodes.Register(root.PersistentFlags())
	root.AddCommand(run.Command(a), ask.StatusCommand(a), ask.TTLCommand(a), ask.CheckCommand(a), ask.AcquireCommand(a),
		ask.RenewCommand(a), ask.ReleaseCommand(a), run.KeeperCommand(), versionCommand())
	completeWords(root)
	root.InitDefaultCompletionCmd()
	if completion, _, err := root.Find([]string{"completion"}); err == nil {
		// Cobra would print its help for an unknown shell, and the caller's shell would run the help.
		completion.Args, completion.RunE = cobra.ArbitraryArgs, unknownCommand
	}
	root.InitDefaultHelpCmd()
	if help, _, err := root.Find([]string{"help"}); err == nil {
		help.Args = knownTopic
	}
	return root
}

// knownTopic refuses help on a misspelled command, for which cobra would print the general help.
func knownTopic(help *cobra.Command, args []string) error {
	topic, rest, err := help.Root().Find(args)
	if err == nil && topic.HasSubCommands() && len(rest) > 0 {
		return unknownCommand(topic, rest)
	}
	return nil
}

// completeWords keeps shells from offering file names for keys.
func completeWords(root *cobra.Command) {
	_ = root.RegisterFlagCompletionFunc("restart-guard", // it fails only if there is no such flag
		cobra.FixedCompletions([]string{"auto", "strict", "brief", "off"}, cobra.ShellCompDirectiveNoFileComp))
	for _, c := range root.Commands() {
		if c.ValidArgsFunction != nil {
			continue
		}
		c.ValidArgsFunction = func(_ *cobra.Command, args []string, _ string) ([]string, cobra.ShellCompDirective) {
			if c.Name() == "run" && len(args) > 0 { // the command that it runs
				return nil, cobra.ShellCompDirectiveDefault
			}
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
	}
}

// unknownCommand does not quote its arguments: one may be a URL with a password.
func unknownCommand(c *cobra.Command, args []string) error {
	if len(args) == 0 {
		return c.Help()
	}
	var names []string
	for _, sub := range c.Commands() {
		if !sub.Hidden {
			names = append(names, sub.Name())
		}
	}
	typed := cmp.Or(synonyms[args[0]], args[0])
	return cli.UsageError(c, "no such command"+config.DidYouMean(typed, names))
}

// synonyms maps the words of other tools to our commands, for suggestions only.
var synonyms = map[string]string{
	"lock": "acquire", "unlock": "release", "extend": "renew", "exec": "run", "list": "status", "ls": "status",
}

// flagError blames a misspelled command first, since that is why its flags are unknown.
func flagError(c *cobra.Command, err error) error {
	if args := c.Flags().Args(); c.HasSubCommands() && len(args) > 0 {
		return unknownCommand(c, args)
	}
	return cli.FlagError(c, err)
}

func versionCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "version",
		Short: "Print the version",
		RunE: func(c *cobra.Command, _ []string) error {
			_, err := fmt.Fprintln(c.OutOrStdout(), "redlock version", version())
			return err
		},
	}
}

func version() string {
	info, ok := debug.ReadBuildInfo()
	if !ok {
		return "unknown"
	}
	return strings.Join([]string{info.Main.Version, info.GoVersion}, " ")
}
