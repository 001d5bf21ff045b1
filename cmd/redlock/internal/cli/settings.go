package cli

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/redlock-go/redlock/internal/config"
)

// Settings name the nodes and say how to speak to them.
type Settings = config.Settings

// nodeFlags are the common flags of all commands.
type nodeFlags struct {
	set    *pflag.FlagSet
	nodes  nodeList
	config string
	given  Settings
}

// Register adds the flags to root and its subcommands.
func (f *nodeFlags) Register(root *cobra.Command) {
	flags := root.PersistentFlags()
	f.set, f.nodes.root = flags, root
	flags.Var(&f.nodes, "nodes", "the `nodes`: host:port or URLs, separated by commas without blanks (default $REDLOCK_NODES)")
	flags.StringVar(&f.config, "config", "", "the config `file` (default $REDLOCK_CONFIG)")
	flags.StringVar(&f.given.Prefix, "prefix", "", "`text` to put before every key")
	flags.DurationVar(&f.given.NodeTimeout, "node-timeout", 0,
		fmt.Sprintf("how long to wait for a node's answer (default %v)", config.DefaultNodeTimeout))
	flags.DurationVar(&f.given.MaxTTL, "max-ttl", 0, "the longest ttl that anybody uses on these nodes, if ttls differ")
	flags.StringVar(&f.given.Guard, "restart-guard", "", "how to treat nodes that have just started: "+
		"`mode` auto, strict, brief, or off for tests (default auto)")
	flags.BoolVar(&f.given.On, "tls", false, "use TLS for nodes given as host:port; --cacert, --cert, --key, --sni and "+
		"--insecure imply it")
	flags.StringVar(&f.given.CACert, "cacert", "", "PEM `file` with the authorities to trust (default: the system's)")
	flags.StringVar(&f.given.Cert, "cert", "", "PEM `file` with the client certificate")
	flags.StringVar(&f.given.Key, "key", "", "PEM `file` with the private key of --cert")
	flags.StringVar(&f.given.SNI, "sni", "", "`name` in the nodes' certificates, if it is not the host")
	flags.BoolVar(&f.given.Insecure, "insecure", false, "do not verify the nodes' certificates")
}

// Settings returns the settings for this run. An error says where they come from. a.Command must be set.
func (a *App) Settings() (Settings, error) {
	warn := func(text string) { _, _ = fmt.Fprintln(a.Err, "redlock: warning:", PrintableLine(text)) }
	from := config.Sources{
		File:      cmp.Or(a.Nodes.config, a.Getenv("REDLOCK_CONFIG")),
		Places:    config.UsualPlaces(a.Getenv),
		Flags:     a.Nodes.given,
		Given:     map[string]bool{},
		Getenv:    a.Getenv,
		Warn:      warn,
		WarnLater: warn,
	}
	a.Nodes.set.VisitAll(func(f *pflag.Flag) { from.Given[f.Name] = f.Changed })
	if a.Nodes.nodes.text != "" {
		nodes, err := a.Nodes.nodes.parse(a.keys())
		if err != nil {
			return Settings{}, WrongSettings(fmt.Errorf("--nodes: %w", err))
		}
		from.NodesFlag, from.Flags.Nodes = "--nodes", nodes
	}
	if keys := a.keys(); len(keys) > 1 && slices.ContainsFunc(keys, hasLooseComma) {
		const text = "a key begins or ends with a comma, which counts as part of its name; separate keys by blanks alone"
		if takesLock(a.Command) {
			return Settings{}, WrongSettings(errors.New(text + ", or lock that key by itself"))
		}
		warn(text)
	}
	s, err := config.Load(from)
	if err != nil {
		return s, err
	}
	if err := a.checkUnreadVariables(s, warn); err != nil {
		return s, err
	}
	a.used = s
	return s, a.checkFullKeys(s)
}

// checkUnreadVariables looks for variables that are named like a flag which was not given, but have no effect. It refuses
// those that are unsafe to ignore, and warns of the others.
func (a *App) checkUnreadVariables(s Settings, warn func(text string)) (refusal error) {
	known := append([]string{"REDLOCK_CONFIG", "REDLOCK_KEY", "REDLOCK_FENCE", TokenVariable}, config.Variables...)
	a.Command.Flags().VisitAll(func(f *pflag.Flag) {
		variable := "REDLOCK_" + strings.ToUpper(strings.ReplaceAll(f.Name, "-", "_"))
		value := a.Getenv(variable)
		if f.Changed || value == "" || slices.Contains(known, variable) {
			return
		}
		text := fmt.Sprintf("%s is set, but redlock does not read it; give --%s, or unset it", variable, f.Name)
		if isUnsafeToIgnore(f.Name, value, s) {
			refusal = WrongSettings(errors.New(text))
		} else {
			warn(text)
		}
	})
	return refusal
}

// isUnsafeToIgnore reports whether a flag with this value would prevent harm that the settings in use do not prevent.
func isUnsafeToIgnore(flag, value string, s Settings) bool {
	switch flag {
	case "prefix": // another key would be locked
		return value != s.Prefix
	case "max-ttl": // a restarted node would vote while a longer lock is still held
		longest, err := time.ParseDuration(value)
		return err != nil || longest > s.MaxTTL
	case "restart-guard": // a restarted node would vote sooner
		modes := []string{"off", "brief", "auto", "strict"}
		return slices.Index(modes, strings.ToLower(value)) > slices.Index(modes, strings.ToLower(cmp.Or(s.Guard, "auto")))
	case "min-hold": // the next machine would run the job again
		return !isOff(value)
	case "tls", "cacert", "cert", "sni", "insecure": // the password would be sent unencrypted
		return !isOff(value) && !s.UsesTLS()
	}
	return false
}

func isOff(value string) bool {
	return slices.Contains([]string{"0", "0s", "false", "no", "off"}, strings.ToLower(value))
}
