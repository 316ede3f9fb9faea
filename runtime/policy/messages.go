package policy

import (
	"strings"

	"warren.io/warren/apis/meta"
)

// Silence returns the part of a node's condition Ready that says since when the node is silent. The rest is about its
// tasks, and is not true of those that wait for the node. The cases of controllers/nodes keep the form as it is.
func Silence(ready meta.Condition) string {
	silence, _, _ := strings.Cut(ready.Message, "; ")
	return silence
}
