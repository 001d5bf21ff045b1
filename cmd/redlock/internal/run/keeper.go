package run

import (
	"github.com/spf13/cobra"

	"github.com/redlock-go/redlock/cmd/redlock/internal/child"
)

// KeeperCommand is `redlock keeper`. `redlock run` starts it beside the command, to kill that if
// redlock is killed or suspended.
func KeeperCommand() *cobra.Command {
	return &cobra.Command{
		Use: "keeper", Hidden: true, Args: cobra.NoArgs,
		Run: func(c *cobra.Command, _ []string) { child.Keep(c.InOrStdin()) },
	}
}
