package kernel

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"regexp"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/redlock-go/redlock/internal/test/long"
	"github.com/redlock-go/redlock/internal/test/redistest"
)

// inside is the environment variable that marks the process which Test has started.
const inside = "REDLOCK_TEST_KERNEL"

// congestionControl is Linux's default. A machine may have chosen BBR, which paces a new connection differently.
const congestionControl = "congctl cubic"

// Network is a router with a cable to each host. Its methods fail the test after an error, so only the test's goroutine may
// call them.
type Network struct {
	Local *Host // where the test's own connections come from

	t      *testing.T
	router *Host
	hosts  int
}

// Test runs test in parallel with others, on a new Network. It starts the test binary again for that, so whatever precedes
// the call happens twice.
func Test(t *testing.T, test func(t *testing.T, n *Network)) {
	long.Test(t)
	if os.Getenv(inside) == "" {
		t.Parallel()
		runInside(t)
		return
	}
	n := &Network{t: t}
	n.router = n.namespace(unix.CLONE_NEWNET)
	require.NoError(t, n.router.do(func() error { return os.WriteFile("/proc/sys/net/ipv4/ip_forward", []byte("1"), 0) }))
	n.nft("add table ip router; add chain ip router faults { type filter hook forward priority 0; }")
	n.Local = n.connect(n.namespace(0))
	test(t, n)
}

// runInside runs t as the first process of a new PID namespace, whose end makes the kernel kill all the others.
func runInside(t *testing.T) {
	for _, program := range []string{"ip", "ss", "nft"} {
		if _, err := exec.LookPath(program); err != nil {
			t.Skipf("needs iproute2 and nftables: %v", err)
		}
	}
	if _, err := redistest.Binary(); err != nil {
		t.Skipf("needs real servers: %v", err)
	}
	pattern := "^" + strings.ReplaceAll(regexp.QuoteMeta(t.Name()), "/", "$/^") + "$"
	soak, _ := time.ParseDuration(os.Getenv("SOAK_FOR")) // a test that uses it reports a wrong value
	cmd := exec.Command(os.Args[0], "-test.v", "-test.timeout="+(5*time.Minute+soak).String(), "-test.run="+pattern)
	cmd.Env = append(os.Environ(), inside+"=1")
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: unix.CLONE_NEWNET | unix.CLONE_NEWPID, Pdeathsig: unix.SIGKILL}
	if os.Geteuid() != 0 {
		cmd.SysProcAttr.Cloneflags |= unix.CLONE_NEWUSER
		cmd.SysProcAttr.UidMappings = []syscall.SysProcIDMap{{HostID: os.Geteuid(), Size: 1}}
		cmd.SysProcAttr.GidMappings = []syscall.SysProcIDMap{{HostID: os.Getegid(), Size: 1}}
	}
	runtime.LockOSThread() // Pdeathsig is sent when this thread ends
	defer runtime.UnlockOSThread()
	probe := exec.Command("ip", "link", "set", "lo", "up") // AppArmor can grant a namespace, but no rights in it
	probe.SysProcAttr = cmd.SysProcAttr
	if output, err := probe.CombinedOutput(); err != nil {
		t.Skipf("cannot make a network namespace, which takes root or user namespaces: %v %s", err, output)
	}
	output, err := cmd.CombinedOutput()
	t.Logf("%s", output)
	require.NoError(t, err)
	if strings.Contains(string(output), "--- SKIP: "+t.Name()) {
		t.SkipNow()
	}
	require.Contains(t, string(output), "--- PASS: "+t.Name())
}

// Host is a network namespace.
type Host struct {
	IP        string
	namespace *os.File
}

// NewHost adds a host to the network.
func (n *Network) NewHost() *Host { return n.connect(n.namespace(unix.CLONE_NEWNET)) }

// namespace returns a new namespace for CLONE_NEWNET, and that of this process for 0.
func (n *Network) namespace(flags int) *Host {
	h := new(Host)
	require.NoError(n.t, onSpareThread(func() (err error) {
		if err = unix.Unshare(flags); err == nil {
			h.namespace, err = os.Open("/proc/thread-self/ns/net")
		}
		return err
	}))
	n.t.Cleanup(func() { _ = h.namespace.Close() })
	return h
}

// connect gives h a subnet of its own, so that all its packets pass the router.
func (n *Network) connect(h *Host) *Host {
	n.hosts++
	h.IP = fmt.Sprintf("10.0.%d.2", n.hosts)
	n.run(n.router, fmt.Sprintf(`link add name to%[1]d type veth peer name eth0 netns /proc/self/fd/3
		address add 10.0.%[1]d.1/24 dev to%[1]d
		link set to%[1]d up`, n.hosts), h.namespace, "ip", "-batch", "-")
	n.run(h, fmt.Sprintf(`address add %s/24 dev eth0
		link set eth0 up
		link set lo up
		route add 10.0.0.0/16 via 10.0.%d.1 %s`, h.IP, n.hosts, congestionControl), nil, "ip", "-batch", "-")
	return h
}

// Drop makes the router drop the packets from one host to another, until Heal.
func (n *Network) Drop(from, to *Host) {
	n.nft(fmt.Sprintf("add rule ip router faults ip saddr %s ip daddr %s drop", from.IP, to.IP))
}

// Refuse makes the router reset all connections to h until Heal, like a Kubernetes Service without a ready pod.
func (n *Network) Refuse(h *Host) {
	n.nft(fmt.Sprintf("add rule ip router faults ip daddr %s ip protocol tcp reject with tcp reset", h.IP))
}

// Heal lets all packets pass again.
func (n *Network) Heal() { n.nft("flush chain ip router faults") }

// DropOpenConnections makes the router drop what the local host sends on the connections that it has now, even after Heal.
func (n *Network) DropOpenConnections() {
	n.nft("add chain ip router dead { type filter hook forward priority 0; }")
	for _, match := range openPort.FindAllStringSubmatch(n.sockets(), -1) {
		n.nft(fmt.Sprintf("add rule ip router dead ip saddr %s tcp sport %s drop", n.Local.IP, match[1]))
	}
}

var openPort = regexp.MustCompile(`(?m)^ESTAB +\d+ +\d+ +\S+:(\d+)`) // in the fourth column of ss

// IsDialing reports whether the local host waits for the answer to a SYN.
func (n *Network) IsDialing() bool { return strings.Contains(n.sockets(), "SYN-SENT") }

// IsSending reports whether a socket of the local host, open or closed, has bytes that are not yet acknowledged.
func (n *Network) IsSending() bool { return sendQueue.MatchString(n.sockets()) }

var sendQueue = regexp.MustCompile(`(?m)^\S+ +\d+ +[1-9]`) // the third column of ss

func (n *Network) sockets() string { return n.run(n.Local, "", nil, "ss", "--tcp", "--numeric") }

func (n *Network) nft(commands string) { n.run(n.router, commands, nil, "nft", "-f", "-") }

// run runs a program on h and returns its output. The program gets file, which may be nil, as descriptor 3.
func (n *Network) run(h *Host, input string, file *os.File, program string, args ...string) string {
	var output strings.Builder
	cmd := exec.Command(program, args...)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = strings.NewReader(input+"\n"), &output, &output
	cmd.ExtraFiles = []*os.File{file}
	err := h.do(cmd.Run)
	require.NoError(n.t, err, "%v\n%s\n%s", cmd, input, &output)
	return output.String()
}

// Dial connects from h to an IP address. It is safe for concurrent use.
func (h *Host) Dial(ctx context.Context, network, addr string) (conn net.Conn, err error) {
	err = h.do(func() error {
		conn, err = new(net.Dialer).DialContext(ctx, network, addr)
		return err
	})
	return conn, err
}

// do calls f in the namespace of h. The sockets and processes that f makes stay there.
func (h *Host) do(f func() error) error {
	return onSpareThread(func() error {
		if err := unix.Setns(int(h.namespace.Fd()), unix.CLONE_NEWNET); err != nil {
			return err
		}
		return f()
	})
}

// onSpareThread calls f on a thread that runs nothing afterwards, so f may change its namespace.
func onSpareThread(f func() error) error {
	result := make(chan error)
	go func() {
		runtime.LockOSThread()
		result <- f()
	}()
	return <-result
}
