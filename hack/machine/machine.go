// Package machine finds out whether this process can run real nodes. It needs no built warren and only the standard library, so it can
// answer before a long build. Once there is a binary, `warren check` knows more.
package machine

// CannotRunNodes says in one line why this process cannot run real nodes, or returns "" if it can. It tries what a node does, because
// root in a container is often refused. It takes milliseconds and leaves nothing behind.
func CannotRunNodes() string {
	if err := tryNode(); err != nil {
		return err.Error()
	}
	return ""
}
