//go:build e2e

package cluster

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
)

// TestOnlyManagerMoves gives the only manager new addresses: while its worker runs, while that is off, and together with it.
func TestOnlyManagerMoves(t *testing.T) {
	t.Parallel()
	c := harness.New(t)
	m, w := c.Add("m"), c.Add("w")
	m.StartCluster()
	w.Join(m)
	found := func(when string) {
		t.Helper()
		c.Await(when+", the worker has saved the manager's address alone", func() bool {
			text, _ := os.ReadFile(filepath.Join(w.DataDir, "node.json"))
			var saved struct{ Managers []string }
			return json.Unmarshal(text, &saved) == nil && len(saved.Managers) == 1 && saved.Managers[0] == m.APIAddress()
		})
		m.AwaitNodes(v1.NodeReady, "m", "w")
		c.Await(when+", the manager calls the worker, which reaches it through the mesh", func() bool {
			return strings.Contains(m.Try("describe", "node/w").Out, m.Address.Addr().String()+":7072")
		})
	}
	do := func(steps ...func() error) {
		t.Helper()
		for _, step := range steps {
			if err := step(); err != nil {
				t.Fatal(err)
			}
		}
	}
	found("at first")
	do(m.ChangeAddress)
	found("when the manager has moved")

	do(w.Reboot, m.ChangeAddress, w.ChangeAddress)
	w.Start("run")
	found("when both have moved while the worker was off")
}

// TestThroughProxy: a worker and a user whose only way to the manager is tinyproxy, and a worker beside the manager whose proxy refuses it.
func TestThroughProxy(t *testing.T) {
	t.Parallel()
	if _, err := exec.LookPath("tinyproxy"); err != nil {
		if os.Getenv("CI") == "true" {
			t.Fatal(err)
		}
		t.Skip(err)
	}
	c := harness.New(t)
	m, gate, w, near := c.Add("m"), c.Add("gate"), c.Add("w"), c.Add("near")
	config := filepath.Join(t.TempDir(), "tinyproxy.conf")
	if err := os.WriteFile(config, []byte("Port 3128\nTimeout 600\nConnectPort 7070\nBasicAuth anna pa55word\nLogLevel Critical\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	harness.Begin(t, gate.Program("tinyproxy", "-d", "-c", config))
	at := gate.Address.Addr().String()
	closed := "add table ip closed; add chain ip closed in { type filter hook input priority 0; }; add rule ip closed in iifname eth0 ip saddr != " + at + " drop; " +
		"add chain ip closed out { type filter hook output priority 0; }; add rule ip closed out oifname eth0 ip daddr != " + at + " drop"
	w.Run("", "nft", closed).Must()
	through := func(password string) []string {
		return []string{"HTTPS_PROXY=http://anna:" + password + "@" + at + ":3128", "NO_PROXY=", "no_proxy="}
	}
	m.StartCluster()

	w.Env, near.Env = through("pa55wrong"), through("pa55wrong")
	near.Join(m)
	token := strings.TrimSpace(m.Ctl("token", "create", "--role", "worker"))
	r := w.Warren("join", m.APIAddress(), "--token", token, "--node-name", "w")
	if r.OK() || !strings.Contains(r.Text(), "check USER:PASSWORD@ in HTTPS_PROXY") || strings.Contains(r.Text(), "pa55") {
		t.Errorf("join with a wrong password: %v", r)
	}
	w.Env = through("pa55word")
	w.Join(m)
	m.AwaitNodes(v1.NodeReady, "w", "near")

	m.ImportImage(m) // w has to fetch it through the proxy
	m.Ctl("create", "volume", "db")
	m.Ctl("volume", "move", "db", "--to", "w")
	m.Apply(rows)
	m.AwaitTasks(1, "w")
	for _, to := range []string{"m", "w"} {
		m.Ctl("volume", "move", "db", "--to", to)
		m.AwaitTasks(1, to)
	}
	context := []string{"--config", filepath.Join(t.TempDir(), "config.yaml"), "--context", "far"}
	w.Ctl(append(context, "login", m.APIAddress(), "--token", strings.TrimSpace(m.Ctl("token", "create", "--user", "anna", "--role", "viewer")))...)
	if out := w.Ctl(append(context, "get", "nodes")...); !strings.Contains(out, "near") { // a worker itself shows only its own node
		t.Errorf("warrenctl through the proxy:\n%s", out)
	}
	if log := w.Log() + near.Log(); strings.Contains(log, "pa55") {
		t.Errorf("the password is in a log:\n%s", log)
	}
}
