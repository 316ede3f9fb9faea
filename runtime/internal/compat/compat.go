// Package compat reads what released nodes tell only in the words of a message, and marks what they must not serve.
package compat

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
