//go:build e2e

package cluster

import (
	"bytes"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
	"warren.io/warren/e2e/testbed"
	"warren.io/warren/runtime/encryption"
	"warren.io/warren/runtime/store"
)

func (m *machine) keyFile(name string) string { return filepath.Join(m.DataDir, "keys", name) }

func (m *machine) hasKeyFile(name string) bool {
	_, err := os.Stat(m.keyFile(name))
	return err == nil
}

// crashAndStart kills warren and starts it.
func (m *machine) crashAndStart(args ...string) {
	m.T.Helper()
	if err := m.Kill(testbed.Warren); err != nil {
		m.T.Fatal(err)
	}
	m.Start(append([]string{"run", "--listen", m.APIAddress()}, args...)...)
}

// TestSealedAuthority checks that the signing key is on disk only in encrypted form, and that nobody is shown even that. With a wrong
// unlock key everything works that does not need it.
func TestSealedAuthority(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	m, a := c.machine("m"), c.machine("a")
	unlock := filepath.Join(t.TempDir(), "unlock")
	if err := os.WriteFile(unlock, []byte(strings.ToLower(encryption.NewUnlockKey())+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	m.Start("run", "--node-name", "m", "--listen", m.APIAddress(), "--unlock-key-file", unlock)
	m.AwaitNodes(v1.NodeReady, "m")
	c.Await("the authority's key is sealed", func() bool { return m.hasKeyFile("ca.sealed") && !m.hasKeyFile("ca.key") })
	a.Join(m)
	m.AwaitNodes(v1.NodeReady, "a")
	c.testImages(m, a)
	m.Apply(strings.Replace(web, "replicas: 3", "replicas: 2", 1))
	before := m.awaitTasks(2, "m", "a")
	if out := m.Ctl("get", "authorities", "-o", "yaml") + m.Ctl("get", "authorities"); !strings.Contains(out, "BEGIN CERTIFICATE") || strings.Contains(out, "sealed") || strings.Contains(out, "dataKey") {
		t.Errorf("people are shown\n%s", out)
	}
	if out := a.Ctl("get", "authorities", "-o", "name"); strings.TrimSpace(out) != "" {
		t.Errorf("a worker is shown %s", out)
	}
	if _, errs, err := m.Try("delete", "authority/cluster"); err == nil {
		t.Errorf("the authority can be deleted: %s", errs)
	}
	m.checkKeyIsSealed()
	m.testWrongUnlockKey(before)
	m.crashAndStart("--unlock-key-file", unlock)
	m.AwaitNodes(v1.NodeReady, "m", "a")
	c.Await("the right unlock key mends it", func() bool {
		_, _, err := m.Try("token", "create", "--role", "worker")
		return err == nil
	})
	c.Await("it is kept", func() bool {
		want, _ := os.ReadFile(unlock)
		kept, _ := os.ReadFile(m.keyFile("unlock.key"))
		return strings.EqualFold(string(kept), string(want))
	})
	c.checkUntouched("locked and unlocked", before, m.awaitTasks(2, "m", "a"))
	if err := errors.Join(m.Kill(testbed.Warren), os.Remove(m.keyFile("ca.sealed"))); err != nil {
		t.Fatal(err)
	}
	m.Start("run", "--listen", m.APIAddress())
	c.Await("what a card has lost is taken from the store", func() bool {
		_, _, err := m.Try("token", "create", "--role", "worker")
		return err == nil && m.hasKeyFile("ca.sealed")
	})
}

// testWrongUnlockKey runs the manager with a wrong unlock key.
func (m *machine) testWrongUnlockKey(before []v1.Task) {
	t := m.T
	if err := os.WriteFile(m.keyFile("unlock.key"), []byte(encryption.NewUnlockKey()+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	m.crashAndStart()
	m.AwaitNodes(v1.NodeReady, "m", "a")
	m.Await("there is no token with a wrong unlock key", func() bool {
		_, errs, err := m.Try("token", "create", "--role", "worker")
		return err != nil && strings.Contains(errs, "the unlock key does not belong to this cluster")
	})
	m.c.checkUntouched("a wrong unlock key", before, m.awaitTasks(2, "m", "a"))
	m.Await("an administrator with keys is served", func() bool {
		_, _, err := m.Try("--server", m.APIAddress(), "--keys", filepath.Join(m.DataDir, "keys"), "get", "nodes")
		return err == nil
	})
}

// checkKeyIsSealed searches everything that the manager has on disk for the private key, which it gets by opening a copy.
func (m *machine) checkKeyIsSealed() {
	t := m.T
	t.Helper()
	for _, n := range []string{"ca.key", "server.key", "admin.key"} {
		if n != "ca.key" && !m.hasKeyFile(n) || n == "ca.key" && m.hasKeyFile(n) {
			t.Errorf("%s is there: %v", n, m.hasKeyFile(n))
		}
	}
	der := m.openAuthority()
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
	c := newCluster(t)
	m := c.machine("m")
	var first []byte
	for _, file := range []string{"ca.key", "ca.crt", "server.key", "unlock.key", "ca.sealed"} {
		m.Start("run", "--node-name", "m", "--listen", m.APIAddress())
		for deadline := time.Now().Add(harness.Timeout); !m.hasKeyFile(file); {
			if time.Now().After(deadline) {
				t.Fatalf("%s does not come", file)
			}
		}
		m.KillWarren() // which may not have its name yet
		t.Logf("killed when %s came: ca.key %v, ca.sealed %v", file, m.hasKeyFile("ca.key"), m.hasKeyFile("ca.sealed"))
		cert, err := os.ReadFile(m.keyFile("ca.crt"))
		if first == nil {
			first = cert
		}
		if err == nil && !bytes.Equal(cert, first) {
			t.Errorf("after a kill at %s there is another authority", file)
		}
	}
	m.StartManager()
	m.AwaitNodes(v1.NodeReady, "m")
	c.Await("the key is sealed", func() bool { return m.hasKeyFile("ca.sealed") && !m.hasKeyFile("ca.key") })
	m.Ctl("token", "create", "--role", "worker")
	if cert, _ := os.ReadFile(m.keyFile("ca.crt")); !bytes.Equal(cert, first) {
		t.Error("there is another authority")
	}
}

// openAuthority opens the encrypted copy with the unlock key and returns the private key in DER.
func (m *machine) openAuthority() []byte {
	t := m.T
	t.Helper()
	text, err := os.ReadFile(m.keyFile("ca.sealed"))
	if err != nil {
		t.Fatal(err)
	}
	unlock, err := os.ReadFile(m.keyFile("unlock.key"))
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
func (c *cluster) checkKeyFiles(managers []*machine, workers ...*machine) {
	c.T.Helper()
	for _, m := range managers {
		c.Await(m.Name+" has the authority sealed", func() bool { return m.hasKeyFile("ca.sealed") && m.hasKeyFile("unlock.key") && !m.hasKeyFile("ca.key") })
		if !bytes.Equal(m.openAuthority(), managers[0].openAuthority()) {
			c.T.Errorf("%s and %s have different authorities", m.Name, managers[0].Name)
		}
	}
	for _, w := range workers { // one that has just been demoted removes them at its start
		c.Await("worker "+w.Name+" has nothing that only managers may have", func() bool {
			return !w.hasKeyFile("ca.sealed") && !w.hasKeyFile("unlock.key") && !w.hasKeyFile("ca.key") && !w.hasKeyFile("server.key")
		})
	}
}
