package host

import v1 "warren.io/warren/apis/v1"

// This file has what clients and nodes agree on for a task whose program starts only when a client is there, with the client's
// streams. No output can be lost before that.

// AttachProgram makes a task wait for a client, for up to a minute, if it is the first word of its command. The rest of the template means
// what it does without that word. A client executes AttachProgram in the task to start it, and the task ends when that ends, with the same exit
// code. There is no such file.
const AttachProgram = "/dev/warren/attach"

// AwaitsAttach reports whether the tasks of a template wait for a client.
func AwaitsAttach(t *v1.TaskTemplate) bool {
	return len(t.Command) > 0 && t.Command[0] == AttachProgram
}
