//go:build e2e

package cluster

import (
	"path/filepath"
	"strings"

	"warren.io/warren/e2e/harness"
)

// office is a manager, and the people who log in to it.
type office struct {
	*harness.Node
	config string
}

func newOffice(m *harness.Node) office { return office{m, filepath.Join(m.T.TempDir(), "config.yaml")} }

func (o office) as(user string, args ...string) []string {
	return append([]string{"--config", o.config, "--context", user}, args...)
}

func (o office) token(flags ...string) string {
	return strings.TrimSpace(o.Ctl(append([]string{"token", "create"}, flags...)...))
}

func (o office) login(user, token string) []string {
	return o.as(user, "login", o.APIAddress(), "--user", user, "--token", token)
}
