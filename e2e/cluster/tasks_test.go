//go:build e2e

package cluster

import (
	"io"
	"strings"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
)

// visitTask requests a task's page over a connection through the machine's node.
func visitTask(m *harness.Node, task string) string {
	m.T.Helper()
	s := m.Store()
	defer s.Close()
	conn, err := s.Host.DialTask(m.T.Context(), task, 8080)
	if err != nil {
		return err.Error()
	}
	defer conn.Close()
	_, _ = io.WriteString(conn, "GET /env HTTP/1.0\r\n\r\n")
	page, _ := io.ReadAll(conn)
	return string(page)
}

// awaitHello waits until the log of a task that has just started has what it says first.
func awaitHello(m *harness.Node, t v1.Task) {
	m.T.Helper()
	m.Await(m.Name+" has the log of "+t.Metadata.Name+" on "+t.Spec.Node, func() bool {
		r := m.Try("logs", t.Metadata.Name)
		return r.OK() && strings.Contains(r.Out, "hello")
	})
}
