package health

import (
	"strings"

	v1 "warren.io/warren/apis/v1"
)

// Nodes tell these details of a task only in its message, so the words are part of the protocol.

// withoutRestartTime removes the time of the next attempt, which nodes append to a task's message.
func withoutRestartTime(message string) string {
	message, _, _ = strings.Cut(message, "; started again at ")
	return message
}

// AboutContainer reports whether a message is about an init container or a sidecar.
func AboutContainer(message string) bool {
	return strings.HasPrefix(message, "init container ") || strings.HasPrefix(message, "sidecar ") || strings.HasPrefix(message, "container ")
}

// AsClause makes a clause of a message of an agent, like exited with code 3, or killed by signal 9.
func AsClause(message string) string {
	if AboutContainer(message) {
		return "its " + message
	}
	if strings.HasPrefix(message, "killed ") || strings.HasPrefix(message, "stopped ") || strings.HasPrefix(message, "lost ") {
		return "it was " + message
	}
	return "it " + message
}

// OtherContainer returns the init container or sidecar that the status of a task is about, or "".
func OtherContainer(t *v1.Task) string {
	for _, name := range t.Spec.ContainerNames() {
		for _, kind := range []string{"init container ", "sidecar "} {
			_, rest, found := strings.Cut(t.Status.Message, kind+name)
			if found && !t.Status.Ready && (rest == "" || rest[0] == ':') {
				return name
			}
		}
	}
	return ""
}
