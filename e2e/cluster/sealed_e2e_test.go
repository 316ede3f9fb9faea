//go:build e2e

package cluster

import (
	"bytes"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
	"warren.io/warren/runtime/encryption"
	"warren.io/warren/runtime/store"
)

func keyFile(m *harness.Node, name string) string { return filepath.Join(m.DataDir, "keys", name) }

func hasKeyFile(m *harness.Node, name string) bool {
	_, err := os.Stat(keyFile(m, name))
	return err == nil
}

// crashAndStart kills warren and starts it.
func crashAndStart(m *harness.Node, args ...string) {
	m.T.Helper()
	m.KillWarren()
	m.Start(append([]string{"run", "--listen", m.APIAddress()}, args...)...)
}

// TestSealedAuthority checks that the signing key is on disk only in encrypted form, and that nobody is shown even that. With a wrong
// unlock key everything works that does not need it.
func TestSealedAuthority(t *testing.T) {
	t.Parallel()
	c := harness.New(t)
	m, a := c.Add("m"), c.Add("a")
	unlock := filepath.Join(t.TempDir(), "unlock")
	if err := os.WriteFile(unlock, []byte(strings.ToLower(encryption.NewUnlockKey())+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	m.Start("run", "--node-name", "m", "--listen", m.APIAddress(), "--unlock-key-file", unlock)
	m.AwaitNodes(v1.NodeReady, "m")
	c.Await("the authority's key is sealed", func() bool { return hasKeyFile(m, "ca.sealed") && !hasKeyFile(m, "ca.key") })
	a.Join(m)
	m.AwaitNodes(v1.NodeReady, "a")
	m.ImportImage(m)
	a.ImportImage(m)
	m.Apply(strings.Replace(web, "replicas: 3", "replicas: 2", 1))
	before := m.AwaitTasks(2, "m", "a")
	if out := m.Ctl("get", "authorities", "-o", "yaml") + m.Ctl("get", "authorities"); !strings.Contains(out, "BEGIN CERTIFICATE") || strings.Contains(out, "sealed") || strings.Contains(out, "dataKey") {
		t.Errorf("people are shown\n%s", out)
	}
	if out := a.Ctl("get", "authorities", "-o", "name"); strings.TrimSpace(out) != "" {
		t.Errorf("a worker is shown %s", out)
	}
	if r := m.Try("delete", "authority/cluster"); r.OK() {
		t.Errorf("the authority can be deleted: %s", r.Stderr)
	}
	checkKeyIsSealed(m)
	testWrongUnlockKey(m, before)
	crashAndStart(m, "--unlock-key-file", unlock)
	m.AwaitNodes(v1.NodeReady, "m", "a")
	m.AwaitCtl("token", "create", "--role", "worker")
	c.Await("it is kept", func() bool {
		want, _ := os.ReadFile(unlock)
		kept, _ := os.ReadFile(keyFile(m, "unlock.key"))
		return strings.EqualFold(string(kept), string(want))
	})
	c.CheckUntouched("locked and unlocked", before, m.AwaitTasks(2, "m", "a"))
	m.KillWarren()
	harness.Must(t, os.Remove(keyFile(m, "ca.sealed")))
	m.Start("run", "--listen", m.APIAddress())
	c.Await("what a card has lost is taken from the store", func() bool {
		return m.Try("token", "create", "--role", "worker").OK() && hasKeyFile(m, "ca.sealed")
	})
}

// testWrongUnlockKey runs the manager with a wrong unlock key.
func testWrongUnlockKey(m *harness.Node, before []v1.Task) {
	t := m.T
	if err := os.WriteFile(keyFile(m, "unlock.key"), []byte(encryption.NewUnlockKey()+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	crashAndStart(m)
	m.AwaitNodes(v1.NodeReady, "m", "a")
	m.Await("there is no token with a wrong unlock key", func() bool {
		r := m.Try("token", "create", "--role", "worker")
		return !r.OK() && strings.Contains(r.Stderr, "the unlock key does not belong to this cluster")
	})
	m.Cluster.CheckUntouched("a wrong unlock key", before, m.AwaitTasks(2, "m", "a"))
	m.AwaitCtl("--server", m.APIAddress(), "--keys", filepath.Join(m.DataDir, "keys"), "get", "nodes")
}

// checkKeyIsSealed searches everything that the manager has on disk for the private key, which it gets by opening a copy.
func checkKeyIsSealed(m *harness.Node) {
	t := m.T
	t.Helper()
	for _, n := range []string{"ca.key", "server.key", "admin.key"} {
		if n != "ca.key" && !hasKeyFile(m, n) || n == "ca.key" && hasKeyFile(m, n) {
			t.Errorf("%s is there: %v", n, hasKeyFile(m, n))
		}
	}
	der := openAuthority(m)
	block, err := x509.ParseECPrivateKey(der)
	if err != nil {
		t.Fatal(err)
	}
	raw, err := block.Bytes()
	if err != nil {
		t.Fatal(err)
	}
	text := pem.EncodeToMemory(&pem.Block{Type: "EC PRIVATE KEY", Bytes: der})
	_ = filepath.WalkDir(m.DataDir, func(path string, e fs.DirEntry, err error) error {
		if err != nil || !e.Type().IsRegular() {
			return nil
		}
		data, _ := os.ReadFile(path)
		if bytes.Contains(data, raw) || bytes.Contains(data, text[40:80]) {
			t.Errorf("%s has the authority's key in plain", path)
		}
		return nil
	})
}

// TestKilledWhileSealing kills a manager at each step of its first start. In the end it has one authority, encrypted.
func TestKilledWhileSealing(t *testing.T) {
	t.Parallel()
	c := harness.New(t)
	m := c.Add("m")
	var first []byte
	for _, file := range []string{"ca.key", "ca.crt", "server.key", "unlock.key", "ca.sealed"} {
		m.Start("run", "--node-name", "m", "--listen", m.APIAddress())
		m.AwaitMoment(file+" comes", func() bool { return hasKeyFile(m, file) })
		m.KillWarren() // which may not have its name yet
		t.Logf("killed when %s came: ca.key %v, ca.sealed %v", file, hasKeyFile(m, "ca.key"), hasKeyFile(m, "ca.sealed"))
		cert, err := os.ReadFile(keyFile(m, "ca.crt"))
		if first == nil {
			first = cert
		}
		if err == nil && !bytes.Equal(cert, first) {
			t.Errorf("after a kill at %s there is another authority", file)
		}
	}
	m.StartCluster()
	c.Await("the key is sealed", func() bool { return hasKeyFile(m, "ca.sealed") && !hasKeyFile(m, "ca.key") })
	m.Ctl("token", "create", "--role", "worker")
	if cert, _ := os.ReadFile(keyFile(m, "ca.crt")); !bytes.Equal(cert, first) {
		t.Error("there is another authority")
	}
}

// openAuthority opens the encrypted copy with the unlock key and returns the private key in DER.
func openAuthority(m *harness.Node) []byte {
	t := m.T
	t.Helper()
	text, err := os.ReadFile(keyFile(m, "ca.sealed"))
	if err != nil {
		t.Fatal(err)
	}
	unlock, err := os.ReadFile(keyFile(m, "unlock.key"))
	if err != nil {
		t.Fatal(err)
	}
	a, ring := meta.New[v1.Authority](""), &encryption.Keyring{}
	if err := json.Unmarshal(text, a); err != nil {
		t.Fatal(err)
	}
	if err := ring.Unlock(a.Spec.DataKey, strings.TrimSpace(string(unlock))); err != nil {
		t.Fatal(err)
	}
	return store.Decrypt(a, ring).(*v1.Authority).Spec.Key.Plain
}

// checkKeyFiles checks that managers have what opens the authority but not its key, and that workers, even former managers, have neither.
func checkKeyFiles(c *harness.Cluster, managers []*harness.Node, workers ...*harness.Node) {
	c.T.Helper()
	for _, m := range managers {
		c.Await(m.Name+" has the authority sealed", func() bool {
			return hasKeyFile(m, "ca.sealed") && hasKeyFile(m, "unlock.key") && !hasKeyFile(m, "ca.key")
		})
		if !bytes.Equal(openAuthority(m), openAuthority(managers[0])) {
			c.T.Errorf("%s and %s have different authorities", m.Name, managers[0].Name)
		}
	}
	for _, w := range workers { // one that has just been demoted removes them at its start
		c.Await("worker "+w.Name+" has nothing that only managers may have", func() bool {
			return !hasKeyFile(w, "ca.sealed") && !hasKeyFile(w, "unlock.key") && !hasKeyFile(w, "ca.key") && !hasKeyFile(w, "server.key")
		})
	}
}
