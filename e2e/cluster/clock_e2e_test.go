//go:build e2e

package cluster

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
)

// TestClockWasAhead starts a manager and a worker with the time that 0.2 saved while a clock was 100 days ahead. Then the worker shows a
// certificate that has expired for the manager while its own renewal is weeks away, as when the manager's clock jumps.
func TestClockWasAhead(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	m, w := c.machine("m"), c.machine("w")
	m.StartManager()
	m.AwaitNodes(v1.NodeReady, "m")
	w.Join(m)
	m.AwaitNodes(v1.NodeReady, "w")
	anna := []string{"--config", filepath.Join(t.TempDir(), "config.yaml"), "--context", "lab"}
	token := strings.TrimSpace(m.Ctl("token", "create", "--role", "viewer", "--user", "anna"))
	w.Ctl(append(anna, "login", m.APIAddress(), "--token", token)...)

	ahead := time.Now().AddDate(0, 0, 100)
	saved := map[string][]byte{"keys/clock": []byte(ahead.UTC().Format(time.RFC3339) + "\n")}
	m.restart(saved)
	c.Await("the user gets in", func() bool {
		_, _, err := w.Try(append(anna, "get", "nodes")...)
		return err == nil
	})
	c.Await("the worker gets in", func() bool { return c.works(m, w) })
	for _, token := range harness.Items[v1.Token](m, "tokens") {
		if token.Spec.Expires.After(ahead) {
			t.Errorf("a token for a day expires at %s", token.Spec.Expires)
		}
	}
	if now, _ := os.ReadFile(m.keyFile("clock")); string(now) == string(saved["keys/clock"]) {
		t.Error("the manager keeps the time ahead")
	}
	w.restart(saved)
	c.Await("the worker is back", func() bool { return c.works(m, w) })

	m.expireCertificate(w)
	m.restart(nil)
	c.Await("the worker renews its certificate", func() bool { return w.hasLogged("certificate renewed") })
	c.Await("the worker gets in again", func() bool { return c.works(m, w) })
}
