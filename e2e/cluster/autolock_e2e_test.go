//go:build e2e

package cluster

import (
	"bytes"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
	"warren.io/warren/e2e/testbed"
)

// guarded is a service with a secret.
const guarded = vaultManifest + `---
apiVersion: warren.io/v1
kind: Service
metadata: {name: web}
spec: {image: "warren.io/hello:1", replicas: 3, mounts: [{secret: db}]}
`

// isLocked reports whether a node is shown as locked.
func (m *machine) isLocked(name string) bool {
	for _, n := range harness.Items[v1.Node](m, "nodes") {
		if n.Metadata.Name == name {
			return n.Status.Locked
		}
	}
	return false
}

// unlock unlocks a manager with a key.
func (m *machine) unlock(key string) (out, errs string, err error) {
	m.T.Helper()
	file := filepath.Join(m.T.TempDir(), "key")
	if err := os.WriteFile(file, []byte(key+"\n"), 0o600); err != nil {
		m.T.Fatal(err)
	}
	return m.Try("cluster", "unlock", "--key-file", file)
}

// checkNoKeyOnDisk searches everything that a machine has on disk for a key that opens the cluster.
func (m *machine) checkNoKeyOnDisk(key string) {
	m.T.Helper()
	m.Await(m.Name+" has no key on its disk", func() bool {
		return m.hasKeyFile("ca.sealed") && !m.hasKeyFile("unlock.key") && !m.hasKeyFile("admin.key") && !m.hasKeyFile("ca.key")
	})
	_ = filepath.WalkDir(m.DataDir, func(path string, e fs.DirEntry, err error) error {
		if err != nil || !e.Type().IsRegular() {
			return nil
		}
		if data, _ := os.ReadFile(path); bytes.Contains(data, []byte(key)) {
			m.T.Errorf("%s has the unlock key", path)
		}
		return nil
	})
}

// canSign reports whether a manager has the authority's key.
func (m *machine) canSign() bool {
	_, _, err := m.Try("token", "create", "--role", "worker")
	return err == nil
}

// TestAutolock restarts three locked managers, one by one and all at once: tasks do not notice, and one call unlocks them. A worker that is
// promoted is not locked out by its own restart. Without autolock managers start by themselves.
func TestAutolock(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	a, b, d := c.machine("a"), c.machine("b"), c.machine("d")
	all := []*machine{a, b, d}
	a.Start("run", "--node-name", "a", "--listen", "0.0.0.0:7070")
	a.AwaitNodes(v1.NodeReady, "a")
	b.JoinAsManager(a)
	d.JoinAsManager(a)
	c.awaitQuorum(a, all...)
	for _, m := range all {
		m.ImportImage(a)
	}
	a.bePatient()
	a.Apply(guarded)
	before := a.awaitTasks(3, "a", "b", "d")

	key := strings.TrimSpace(b.Ctl("cluster", "update", "--autolock"))
	for _, m := range all {
		m.checkNoKeyOnDisk(key)
	}
	c.killWarren(a)
	a.Start("run")
	c.Await("a says that it is locked", func() bool {
		status, errs, _ := a.Try("cluster", "status")
		return b.isLocked("a") && strings.Contains(status+errs, "warrenctl cluster unlock") && strings.Contains(b.Ctl("get", "nodes"), "Ready,Locked") && a.hasLogged("this manager is locked")
	})
	if _, errs, err := a.Try("token", "create", "--role", "worker"); err == nil || !strings.Contains(errs, "warrenctl cluster unlock") {
		t.Errorf("a locked manager makes a token: %v %s", err, errs)
	}
	if _, errs, err := a.unlock(strings.Repeat("A", 52)); err == nil || !strings.Contains(errs, "not belong to this cluster") || !b.isLocked("a") {
		t.Errorf("a wrong key: %v %s", err, errs)
	}

	c.killWarren(d)
	next := strings.TrimSpace(b.Ctl("cluster", "unlock-key", "--rotate"))
	d.Start("run")
	c.Await("d is locked, too", func() bool { return b.isLocked("d") })
	if _, errs, err := d.unlock(key); err == nil {
		t.Errorf("the key of before opens d: %s", errs)
	}
	if out, errs, err := b.unlock(next); err != nil || strings.Count(out, "is unlocked") != 3 {
		t.Errorf("one call for all: %v %s%s", err, out, errs)
	}
	c.Await("nobody is locked", func() bool { return !b.isLocked("a") && !b.isLocked("d") && a.canSign() && d.canSign() })
	c.checkUntouched("locked and unlocked", before, a.awaitTasks(3, "a", "b", "d"))

	c.killWarren(all...)
	for _, m := range all {
		m.Start("run")
	}
	c.awaitQuorum(a, all...)
	c.Await("all are locked", func() bool { return a.isLocked("a") && a.isLocked("b") && a.isLocked("d") })
	c.checkUntouched("all locked", before, a.awaitTasks(3, "a", "b", "d"))
	a.Ctl("scale", "service/web=4") // which needs nothing locked
	c.Await("a fourth task runs", func() bool { return len(a.readyTasks()) == 4 })
	if _, errs, err := d.unlock(next); err != nil {
		t.Errorf("%v %s", err, errs)
	}
	c.Await("all sign", func() bool { return a.canSign() && b.canSign() && d.canSign() })
	a.Apply(strings.Replace(vaultManifest, "c4nary", "n3w", 1)) // and the leader reads it

	a.Ctl("cluster", "rotate-ca") // each restarts its process for that
	c.Await("nobody is locked by that", func() bool {
		return !a.isLocked("a") && !a.isLocked("b") && !a.isLocked("d") && a.canSign() && b.canSign() && d.canSign()
	})

	e := c.machine("e")
	e.Start("join", a.APIAddress(), "--token", strings.TrimSpace(a.Ctl("token", "create", "--role", "worker")), "--node-name", "e", "--listen", "0.0.0.0:7070")
	a.AwaitNodes(v1.NodeReady, "e")
	c.Await("e has an address and is promoted", func() bool {
		_, _, err := a.Try("node", "promote", "e")
		return err == nil
	})
	c.awaitQuorum(a, a, b, d, e)
	c.Await("e signs", e.canSign)
	e.checkNoKeyOnDisk(next)
	a.Ctl("node", "demote", "e")
	c.awaitQuorum(a, all...)
	c.Await("e has nothing any more", func() bool { return !e.hasKeyFile("ca.sealed") && a.state("e") == v1.NodeReady && !a.isLocked("e") })

	c.killWarren(a)
	a.Start("run")
	c.Await("a is locked again", func() bool { return b.isLocked("a") })
	d.Ctl("cluster", "update", "--autolock=false") // and a gets the key from the other managers
	c.Await("the key is on the disks again", func() bool {
		return a.hasKeyFile("unlock.key") && b.hasKeyFile("unlock.key") && d.hasKeyFile("unlock.key")
	})
	c.killWarren(all...)
	for _, m := range all {
		m.Start("run")
	}
	c.awaitQuorum(a, all...)
	c.Await("they start by themselves", func() bool { return a.canSign() && b.canSign() && d.canSign() })
}

// TestAutolockAlone kills a single manager at any moment while its lock changes: it opens with the old key or with the printed one. Backup
// and recovery keep the lock.
func TestAutolockAlone(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	m := c.machine("m")
	m.Start("run", "--node-name", "m")
	m.AwaitNodes(v1.NodeReady, "m")
	m.ImportImage(m)
	m.Apply(guarded)
	before := m.awaitTasks(3, "m")
	keys := []string{strings.TrimSpace(m.Ctl("cluster", "update", "--autolock"))}
	seed := uint64(time.Now().UnixNano())
	t.Logf("seed %d", seed)
	random := rand.New(rand.NewPCG(seed, 0))
	for range 6 {
		printed := make(chan string, 1)
		go func() {
			out, _, _ := m.Try("cluster", "unlock-key", "--rotate")
			printed <- strings.TrimSpace(out)
		}()
		timer := time.NewTimer(time.Duration(random.IntN(1500)) * time.Millisecond)
		<-timer.C
		c.killWarren(m)
		if key := <-printed; key != "" {
			keys = append(keys, key)
		}
		m.Start("run")
		c.Await("it is locked", func() bool { return m.isLocked("m") })
		keys = keys[max(0, len(keys)-2):]
		opened := ""
		for _, key := range keys {
			if _, _, err := m.unlock(key); err == nil {
				opened = key
			}
		}
		if opened == "" {
			t.Fatalf("no key opens it that anybody knows of")
		}
		keys = []string{opened}
		c.Await("it knows the secret", func() bool {
			return !m.isLocked("m") && strings.TrimSpace(m.Ctl("cluster", "unlock-key", "-q")) == opened
		})
		m.checkNoKeyOnDisk(opened)
	}
	c.checkUntouched("six times locked", before, m.awaitTasks(3, "m"))

	pass, file := filepath.Join(t.TempDir(), "pass"), filepath.Join(t.TempDir(), "m.backup")
	if err := os.WriteFile(pass, []byte("correct horse\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	m.Ctl("backup", "create", "-o", file, "--passphrase-file", pass)
	if err := m.Kill(testbed.Warren); err != nil {
		t.Fatal(err)
	}
	if out, err := m.Warren("recover", "--from", file, "--passphrase-file", pass, "--force").CombinedOutput(); err != nil {
		t.Fatalf("%v %s", err, out)
	}
	m.Start("run")
	c.Await("what is recovered is locked", func() bool { return m.isLocked("m") })
	if _, errs, err := m.unlock(keys[0]); err != nil {
		t.Fatalf("%v %s", err, errs)
	}
	c.checkUntouched("recovered", before, m.awaitTasks(3, "m"))
}

// TestAutolockKiosk checks that a manifest directory with a secret is applied again after unlocking, and that its tasks run before that.
func TestAutolockKiosk(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	m, dir := c.machine("m"), t.TempDir()
	put := func(text string) {
		t.Helper()
		file := filepath.Join(dir, "stack.yaml")
		if err := os.WriteFile(file+".new", []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if err := os.Rename(file+".new", file); err != nil {
			t.Fatal(err)
		}
	}
	put(guarded)
	m.Start("run", "--node-name", "m", "--manifests", dir)
	m.ImportImage(m)
	before := m.awaitTasks(3, "m")
	key := strings.TrimSpace(m.Ctl("cluster", "update", "--autolock"))
	c.killWarren(m)
	m.Start("run", "--manifests", dir)
	c.Await("it is locked", func() bool { return m.isLocked("m") })
	if _, text := m.Get("/readyz"); !strings.Contains(text, "authority") || !strings.Contains(text, "warrenctl cluster unlock") {
		t.Errorf("readyz of a locked manager: %s", text)
	}
	c.checkUntouched("locked", before, m.awaitTasks(3, "m"))
	put(strings.Replace(guarded, "replicas: 3", "replicas: 2", 1))
	c.Await("the log says what the directory waits for", func() bool {
		return m.hasLogged("manifests were not applied") && m.hasLogged("warrenctl cluster unlock")
	})
	if _, errs, err := m.unlock(key); err != nil {
		t.Fatalf("%v %s", err, errs)
	}
	m.awaitTasks(2, "m")
	if _, text := m.Get("/readyz"); strings.Contains(text, "unlock") {
		t.Errorf("readyz of an unlocked manager: %s", text)
	}
}
