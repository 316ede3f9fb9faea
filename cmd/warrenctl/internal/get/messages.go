package get

import (
	"strings"

	v1 "warren.io/warren/apis/v1"
)

// namesShare reports whether an event about a file server is about one of its shares. Nodes begin the message
// with the share, and name it nowhere else.
func namesShare(e *v1.Event, source string) bool {
	return strings.HasPrefix(e.Status.Message, source+" ")
}
