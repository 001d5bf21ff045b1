package wire

import (
	"io"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestOnlyARefusalOfTheCommandItselfIsLasting(t *testing.T) {
	for _, text := range []string{
		"NOPERM User locks has no permissions to run the 'info' command",
		"ERR unknown command 'INFO', with args beginning with: 'server'",
		"unsupported command 'info'",
		"ERR This Redis command is not allowed from script script: 1a2b, on @user_script:1.",
		"ERR Error running script (call to f_1a2b): @user_script:1: @user_script: 1: Unknown Redis command called from Lua script",
		"ERR ACL failure in script: User locks has no permissions to run the 'info' command",
		"ERR The user executing the script can't run this command or subcommand",
		"ERR This instance has cluster support disabled",
		"ERR wrong number of arguments for 'info' command",
	} {
		require.True(t, IsLasting(Error(text)), text)
		require.False(t, IsLasting(&Unreached{Error(text)}), "it has answered a login: %s", text)
	}
	for _, text := range []string{
		"WRONGPASS invalid username-password pair or user is disabled.",
		"ERR WRONGPASS user is disabled",
		"OOM command not allowed when used memory > 'maxmemory'.",
		"MISCONF Commands that may modify the data set are disabled",
		"ERR max number of clients reached",
		"ERR upstream not available",
		"CLUSTERDOWN The cluster is down",
		"",
	} {
		require.False(t, IsLasting(Error(text)), text)
	}
	require.False(t, IsLasting(nil) || IsLasting(io.EOF))
}
