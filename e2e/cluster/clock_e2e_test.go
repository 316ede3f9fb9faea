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

// TestClockWasAhead starts a manager and a worker with the time that they saved while a clock was 100 days ahead. Then the worker shows a
// certificate that has expired for the manager while its own renewal is weeks away, as when the manager's clock jumps.
func TestClockWasAhead(t *testing.T) {
	t.Parallel()
	c := harness.New(t)
	m, w := c.Add("m"), c.Add("w")
	m.StartCluster(w)
	anna := []string{"--config", filepath.Join(t.TempDir(), "config.yaml"), "--context", "lab"}
	token := strings.TrimSpace(m.Ctl("token", "create", "--role", "viewer", "--user", "anna"))
	w.Ctl(append(anna, "login", m.APIAddress(), "--token", token)...)

	ahead := time.Now().AddDate(0, 0, 100)
	saved := map[string][]byte{"keys/clock": []byte(ahead.UTC().Format(time.RFC3339) + "\n")}
	restartWith(m, saved)
	w.AwaitCtl(append(anna, "get", "nodes")...)
	c.Await("the worker gets in", func() bool { return works(c, m, w) })
	for _, token := range harness.Items[v1.Token](m, "tokens") {
		if token.Spec.Expires.After(ahead) {
			t.Errorf("a token for a day expires at %s", token.Spec.Expires)
		}
	}
	if now, _ := os.ReadFile(keyFile(m, "clock")); string(now) == string(saved["keys/clock"]) {
		t.Error("the manager keeps the time ahead")
	}
	restartWith(w, saved)
	c.Await("the worker is back", func() bool { return works(c, m, w) })

	expireCertificate(m, w)
	restartWith(m, nil)
	c.Await("the worker renews its certificate", func() bool { return w.HasLogged("certificate renewed") })
	c.Await("the worker gets in again", func() bool { return works(c, m, w) })
}
