//go:build e2e

package cluster

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"warren.io/warren/e2e/harness"
)

// TestPeople lets anna log in from a machine that is no node, work as far as her role allows, and lose access when she is removed.
func TestPeople(t *testing.T) {
	t.Parallel()
	c := harness.New(t)
	m, w := c.Add("m"), c.Add("w")
	m.StartManager()
	m.AwaitNodes("Ready", "m")
	config := filepath.Join(t.TempDir(), "home", "config.yaml")
	anna := func(args ...string) harness.Result {
		return w.Try(append([]string{"--config", config, "--context", "lab"}, args...)...)
	}
	must := func(what string, args ...string) {
		t.Helper()
		if r := anna(args...); !r.OK() || !strings.Contains(r.Out, what) {
			t.Errorf("want %q from %v", what, r)
		}
	}
	refused := func(what string, args ...string) {
		t.Helper()
		if r := anna(args...); r.OK() || !strings.Contains(r.Stderr, what) {
			t.Errorf("want %q from %v", what, r)
		}
	}
	token := strings.TrimSpace(m.Ctl("token", "create", "--role", "viewer", "--user", "anna"))
	must("logged in as anna (viewer)", "login", m.APIAddress(), "--token", token)
	must("viewer", "whoami")
	must("m ", "get", "nodes")
	refused("requires the role operator", "delete", "service/web")
	m.Ctl("user", "set-role", "anna", "operator")
	manifest := filepath.Join(t.TempDir(), "web.yaml")
	if err := os.WriteFile(manifest, []byte(web), 0o600); err != nil {
		t.Fatal(err)
	}
	c.Await("anna may apply", func() bool { return anna("apply", "-f", manifest).OK() })
	must("web", "get", "services")
	hole := c.Add("h")
	if err := hole.Cut(); err != nil {
		t.Fatal(err)
	}
	must("changed", "config", "set-context", "lab", "--servers", m.Address.Addr().String()+":1,"+hole.APIAddress()+","+m.APIAddress())
	began := time.Now()
	must("web", "get", "services")
	t.Logf("past an address that refuses and one that is a black hole in %s", time.Since(began).Round(time.Millisecond))
	refused("requires the role admin", "token", "create", "--role", "admin")
	refused("requires the role admin", "get", "tokens")
	if out := m.Ctl("audit"); !strings.Contains(out, "anna (operator) created service/web") || !strings.Contains(out, "token "+strings.Split(token, ".")[2]+" created user/anna") {
		t.Errorf("audit:\n%s", out)
	}
	watch := w.Begin("--config", config, "--context", "lab", "get", "services", "-w")
	watch.AwaitLine("web")
	m.Ctl("user", "rm", "anna")
	if r := watch.Wait(); r.OK() {
		t.Errorf("a watch of somebody who was removed ends well: %v", r)
	}
	refused("anna is no longer a user of this cluster", "get", "services")
	m.Ctl("get", "services")
	if data, _ := os.ReadFile(m.LogFile); bytes.Count(data, []byte("anna is no user")) > 3 {
		t.Errorf("the manager logs each refusal:\n%s", data)
	}
}
