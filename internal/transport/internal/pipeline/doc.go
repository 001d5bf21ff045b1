// Package pipeline sends commands through a go-redis client, and tells the errors of the application's hooks from
// those of the network and the server. It also checks that the client names keys alike in all commands.
//
// # Promises
//
//   - The client never repeats a command after a lost reply.
//   - A server's refusal of the login is an error of the pipeline, and never the reply to a command.
//   - A hook that changes arguments changes only its own copy of them.
//   - A panic in the application's code is an error. [Safely] and [Rescue] do the same for other calls of such code.
package pipeline
