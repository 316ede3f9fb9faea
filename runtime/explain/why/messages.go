package why

import (
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

// Nodes tell these facts only in the words of a message, which are therefore part of the protocol.

var restartTime = meta.Pattern(`; started again at ([-\dT]+:\d\d:\d\dZ)`)

// withRestartDue corrects the tense in which nodes announce the next attempt.
func withRestartDue(text string) string {
	return restartTime().ReplaceAllString(text, "; its restart is due at $1")
}

// saysWhatItAwaits reports whether a task with the reason Prepared waits for something other than room on its node.
func saysWhatItAwaits(t *v1.Task) bool { return strings.HasPrefix(t.Status.Message, "waits until ") }

// pullError returns the message of a task whose image cannot be pulled, without the name of the image.
func pullError(t *v1.Task) string {
	return strings.TrimPrefix(t.Status.Message, "pull "+t.Spec.Image+": ")
}
