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
)

// execute runs a command line and returns the exit status; an error is printed, in one line.
func execute(a *cli.App, args []string) int {
	root := command(a)
	root.SetArgs(args)
	root.SetFlagErrorFunc(func(c *cobra.Command, err error) error { return flagError(c, args, err) })
	var helpRefused error // cobra's help cannot fail
	root.SetHelpFunc(func(c *cobra.Command, _ []string) {
		if helpRefused = run.CheckHelp(c); helpRefused == nil {
			_ = c.Usage()
		}
	})
	err := root.Execute()
	err = cmp.Or(err, helpRefused)
	if text := cli.ErrorLine(err); text != "" {
		if hint := a.PatternHint(); hint != "" && cli.StatusOf(err) == cli.ExitNo {
			text += "; " + hint
		}
		if origin := a.Origin(); origin != "" && cli.StatusOf(err) != cli.ExitUsage {
			text += "; " + origin
		}
		fmt.Fprintln(a.Err, text)
	}
	return cli.StatusOf(err)
}

const (
	long = `Give one Redis, Valkey or Memurai server as a node, or several independent ones. A lock is held if
a majority of the nodes stores it, so a minority may fail.

Pages such as docs/jobs.md are at https://github.com/redlock-go/redlock/tree/main/docs`

	examples = `  sh:          export REDLOCK_NODES=10.0.0.1:6379,10.0.0.2:6379,10.0.0.3:6379
               redlock run --exit-held 0 --min-hold 5m --max-hold 1h nightly -- ./report.sh
  PowerShell:  $env:REDLOCK_NODES = "10.0.0.1:6379,10.0.0.2:6379,10.0.0.3:6379"
               redlock run --min-hold 5m --max-hold 1h nightly '--' powershell -NonInteractive -File report.ps1`
)

func command(a *cli.App) *cobra.Command {
	root := &cobra.Command{
		Use:           "redlock [command]",
		Short:         "Run commands under a lock that works across machines, kept on one or more Redis servers",
		Long:          long + "\n\n" + listTopics(),
		Example:       examples,
		Version:       version(),
		SilenceErrors: true,
		SilenceUsage:  true,
		Args:          cobra.ArbitraryArgs,
		RunE:          unknownCommand,
	}
	root.PersistentPreRun = func(c *cobra.Command, _ []string) { a.Command = c }
	root.SetUsageFunc(func(c *cobra.Command) error { return cli.WriteHelp(c.OutOrStdout(), c) })
	root.SetIn(a.In)
	root.SetOut(a.Out)
	root.SetErr(a.Err)
	root.Flags().Bool("version", false, "print the version") // cobra's own would take -v, which is verbose to others
	a.Nodes.Register(root)
	root.AddCommand(run.Command(a), ask.StatusCommand(a), ask.TTLCommand(a), ask.CheckCommand(a), ask.AcquireCommand(a),
		ask.RenewCommand(a), ask.ReleaseCommand(a), ask.IntactCommand(a), run.KeeperCommand(), versionCommand())
	completeWords(root)
	root.InitDefaultCompletionCmd()
	if completion, _, err := root.Find([]string{"completion"}); err == nil {
		// Cobra would print its help for an unknown shell, and the caller's shell would run the help.
		completion.Args, completion.RunE = cobra.ArbitraryArgs, unknownCommand
	}
	root.InitDefaultHelpCmd()
	if help, _, err := root.Find([]string{"help"}); err == nil {
		addTopics(help)
	}
	return root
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
	return cli.UsageError(c, "no such command; the commands are "+strings.Join(names, ", "))
}

// flagError blames a misspelled command first, since that is why its flags are unknown.
func flagError(c *cobra.Command, line []string, err error) error {
	if args := c.Flags().Args(); c.HasSubCommands() && len(args) > 0 {
		return unknownCommand(c, args)
	}
	return cli.FlagError(c, line, err)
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
