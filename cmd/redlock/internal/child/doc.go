// Package child runs a command in a process group of its own (a job object on Windows), and makes
// it behave in a terminal as if the shell had started it: Ctrl-C, Ctrl-Z, fg and bg work.
//
// The command can be asked to stop and can be killed with the processes that it started, unless
// they escape (docs/limits.md#the-command). On Linux, FreeBSD and Windows it also ends if
// this process is killed. The package does not know why a command has to end: there is no lock in
// it. This process's threads count towards the command's limit on processes, so a command that uses
// up that limit can crash this process.
package child
