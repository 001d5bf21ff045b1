package cli

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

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
	registerTLS(flags, &f.given.TLS)
}

func registerTLS(flags *pflag.FlagSet, t *config.TLS) {
	flags.BoolVar(&t.On, "tls", false, "use TLS for nodes given as host:port; --cacert, --cert, --key, --sni and "+
		"--insecure imply it")
	flags.StringVar(&t.CACert, "cacert", "", "PEM `file` with the authorities to trust (default: the system's)")
	flags.StringVar(&t.Cert, "cert", "", "PEM `file` with the client certificate")
	flags.StringVar(&t.Key, "key", "", "PEM `file` with the private key of --cert")
	flags.StringVar(&t.SNI, "sni", "", "`name` in the nodes' certificates, if it is not the host")
	flags.BoolVar(&t.Insecure, "insecure", false, "do not verify the nodes' certificates")
}

// Settings returns the settings for this run. An error says where they come from. a.Command must be set.
func (a *App) Settings() (Settings, error) {
	warn := func(text string) { _, _ = fmt.Fprintln(a.Err, "redlock: warning:", text) }
	from := config.Sources{
		File:       cmp.Or(a.Nodes.config, a.Getenv("REDLOCK_CONFIG")),
		Places:     config.UsualPlaces(a.Getenv),
		Flags:      a.Nodes.given,
		Given:      map[string]bool{},
		Getenv:     a.Getenv,
		Warn:       warn,
		WarnLater:  warn,
		FlagAdvice: a.placeOfFlag,
	}
	a.Nodes.set.VisitAll(func(f *pflag.Flag) { from.Given[f.Name] = f.Changed })
	if a.Nodes.nodes.text != "" {
		nodes, err := a.Nodes.nodes.parse(a.keys(), warn)
		if err != nil {
			return Settings{}, WrongSettings(fmt.Errorf("--nodes: %w", err))
		}
		from.NodesFlag, from.Flags.Nodes = "--nodes", nodes
	}
	if keys := a.keys(); len(keys) > 1 && slices.ContainsFunc(keys, hasLooseComma) {
		warn("a key begins or ends with a comma, which counts as part of its name; separate keys by blanks alone")
	}
	a.warnOfUnreadVariables(warn)
	s, err := config.Load(from)
	if err != nil {
		return s, err
	}
	a.used = s
	return s, a.checkFullKeys(s)
}

// warnOfUnreadVariables warns of each variable that is named like a flag which was not given, but has no effect. A guessed
// REDLOCK_PREFIX would otherwise lock another key in silence.
func (a *App) warnOfUnreadVariables(warn func(text string)) {
	known := append([]string{"REDLOCK_CONFIG", "REDLOCK_KEY", "REDLOCK_FENCE", TokenVariable}, config.Variables...)
	a.Command.Flags().VisitAll(func(f *pflag.Flag) {
		variable := "REDLOCK_" + strings.ToUpper(strings.ReplaceAll(f.Name, "-", "_"))
		if !f.Changed && a.Getenv(variable) != "" && !slices.Contains(known, variable) {
			warn(fmt.Sprintf("%s is set, but redlock does not read it; give --%s, or unset it", variable, f.Name))
		}
	})
}

// placeOfFlag is the command's [config.FlagAdvice].
func (a *App) placeOfFlag(name string) string {
	flag, commands := commandsWithFlag(a.Command.Root(), name)
	if flag == "" {
		return ""
	}
	return "give " + flag + " on the command line of " + commands
}
