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
)

// guarded is a service with a secret.
const guarded = vaultManifest + `---
apiVersion: warren.io/v1
kind: Service
metadata: {name: web}
spec: {image: "warren.io/hello:1", replicas: 3, mounts: [{secret: db}]}
`

// unlock unlocks a manager with a key.
func unlock(m *harness.Node, key string) harness.Result {
	m.T.Helper()
	file := filepath.Join(m.T.TempDir(), "key")
	if err := os.WriteFile(file, []byte(key+"\n"), 0o600); err != nil {
		m.T.Fatal(err)
	}
	return m.Try("cluster", "unlock", "--key-file", file)
}

// checkNoKeyOnDisk searches everything that a machine has on disk for a key that opens the cluster.
func checkNoKeyOnDisk(m *harness.Node, key string) {
	m.T.Helper()
	m.Await(m.Name+" has no key on its disk", func() bool {
		return hasKeyFile(m, "ca.sealed") && !hasKeyFile(m, "unlock.key") && !hasKeyFile(m, "admin.key") && !hasKeyFile(m, "ca.key")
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
func canSign(m *harness.Node) bool {
	return m.Try("token", "create", "--role", "worker").OK()
}

// TestAutolock restarts three locked managers, one by one and all at once: tasks do not notice, and one call unlocks them. A worker that is
// promoted is not locked out by its own restart. Without autolock managers start by themselves.
func TestAutolock(t *testing.T) {
	t.Parallel()
	c := harness.New(t)
	a, b, d := c.Add("a"), c.Add("b"), c.Add("d")
	all := []*harness.Node{a, b, d}
	a.Start("run", "--node-name", "a", "--listen", "0.0.0.0:7070")
	a.AwaitNodes(v1.NodeReady, "a")
	b.JoinAs("manager", a)
	d.JoinAs("manager", a)
	a.AwaitQuorum(all...)
	for _, m := range all {
		m.ImportImage(a)
	}
	bePatient(a)
	a.Apply(guarded)
	before := a.AwaitTasks(3, "a", "b", "d")

	key := strings.TrimSpace(b.Ctl("cluster", "update", "--autolock"))
	for _, m := range all {
		checkNoKeyOnDisk(m, key)
	}
	a.KillWarren()
	a.Start("run")
	c.Await("a says that it is locked", func() bool {
		r := a.Try("cluster", "status")
		return b.NodeStatus("a").Locked && strings.Contains(r.Text(), "warrenctl cluster unlock") && strings.Contains(b.Ctl("get", "nodes"), "Ready,Locked") && a.HasLogged("this manager is locked")
	})
	if r := a.Try("token", "create", "--role", "worker"); r.OK() || !strings.Contains(r.Stderr, "warrenctl cluster unlock") {
		t.Errorf("a locked manager makes a token: %v", r)
	}
	if r := unlock(a, strings.Repeat("A", 52)); r.OK() || !strings.Contains(r.Stderr, "not belong to this cluster") || !b.NodeStatus("a").Locked {
		t.Errorf("a wrong key: %v", r)
	}

	d.KillWarren()
	next := strings.TrimSpace(b.Ctl("cluster", "unlock-key", "--rotate"))
	d.Start("run")
	c.Await("d is locked, too", func() bool { return b.NodeStatus("d").Locked })
	if r := unlock(d, key); r.OK() {
		t.Errorf("the key of before opens d: %s", r.Stderr)
	}
	if r := unlock(b, next); !r.OK() || strings.Count(r.Out, "is unlocked") != 3 {
		t.Errorf("one call for all: %v", r)
	}
	c.Await("nobody is locked", func() bool { return !b.NodeStatus("a").Locked && !b.NodeStatus("d").Locked && canSign(a) && canSign(d) })
	c.CheckUntouched("locked and unlocked", before, a.AwaitTasks(3, "a", "b", "d"))

	for _, x := range all {
		x.KillWarren()
	}
	for _, m := range all {
		m.Start("run")
	}
	a.AwaitQuorum(all...)
	c.Await("all are locked", func() bool { return a.NodeStatus("a").Locked && a.NodeStatus("b").Locked && a.NodeStatus("d").Locked })
	c.CheckUntouched("all locked", before, a.AwaitTasks(3, "a", "b", "d"))
	a.Ctl("scale", "service/web=4") // which needs nothing locked
	c.Await("a fourth task runs", func() bool { return len(a.ReadyTasks()) == 4 })
	if r := unlock(d, next); !r.OK() {
		t.Errorf("%v", r)
	}
	c.Await("all sign", func() bool { return canSign(a) && canSign(b) && canSign(d) })
	a.Apply(strings.Replace(vaultManifest, "c4nary", "n3w", 1)) // and the leader reads it

	a.Ctl("cluster", "rotate-ca") // each restarts its process for that
	c.Await("nobody is locked by that", func() bool {
		return !a.NodeStatus("a").Locked && !a.NodeStatus("b").Locked && !a.NodeStatus("d").Locked && canSign(a) && canSign(b) && canSign(d)
	})

	e := c.Add("e")
	e.Join(a, "--listen", "0.0.0.0:7070")
	a.AwaitNodes(v1.NodeReady, "e")
	a.AwaitCtl("node", "promote", "e")
	a.AwaitQuorum(a, b, d, e)
	c.Await("e signs", func() bool { return canSign(e) })
	checkNoKeyOnDisk(e, next)
	a.Ctl("node", "demote", "e")
	a.AwaitQuorum(all...)
	c.Await("e has nothing any more", func() bool {
		return !hasKeyFile(e, "ca.sealed") && a.NodeStatus("e").State == v1.NodeReady && !a.NodeStatus("e").Locked
	})

	a.KillWarren()
	a.Start("run")
	c.Await("a is locked again", func() bool { return b.NodeStatus("a").Locked })
	d.Ctl("cluster", "update", "--autolock=false") // and a gets the key from the other managers
	c.Await("the key is on the disks again", func() bool {
		return hasKeyFile(a, "unlock.key") && hasKeyFile(b, "unlock.key") && hasKeyFile(d, "unlock.key")
	})
	for _, x := range all {
		x.KillWarren()
	}
	for _, m := range all {
		m.Start("run")
	}
	a.AwaitQuorum(all...)
	c.Await("they start by themselves", func() bool { return canSign(a) && canSign(b) && canSign(d) })
}

// TestAutolockAlone kills a single manager at any moment while its lock changes: it opens with the old key or with the printed one. Backup
// and recovery keep the lock.
func TestAutolockAlone(t *testing.T) {
	t.Parallel()
	c := harness.New(t)
	m := c.Add("m")
	m.Start("run", "--node-name", "m")
	m.AwaitNodes(v1.NodeReady, "m")
	m.ImportImage(m)
	m.Apply(guarded)
	before := m.AwaitTasks(3, "m")
	keys := []string{strings.TrimSpace(m.Ctl("cluster", "update", "--autolock"))}
	seed := uint64(time.Now().UnixNano())
	t.Logf("seed %d", seed)
	random := rand.New(rand.NewPCG(seed, 0))
	for range number("ROUNDS", 3) {
		printed := make(chan string, 1)
		go func() {
			out := m.Try("cluster", "unlock-key", "--rotate").Out
			printed <- strings.TrimSpace(out)
		}()
		timer := time.NewTimer(time.Duration(random.IntN(1500)) * time.Millisecond)
		<-timer.C
		m.KillWarren()
		if key := <-printed; key != "" {
			keys = append(keys, key)
		}
		m.Start("run")
		c.Await("it is locked", func() bool { return m.NodeStatus("m").Locked })
		keys = keys[max(0, len(keys)-2):]
		opened := ""
		for _, key := range keys {
			if err := unlock(m, key).Err; err == nil {
				opened = key
			}
		}
		if opened == "" {
			t.Fatalf("no key opens it that anybody knows of")
		}
		keys = []string{opened}
		c.Await("it knows the secret", func() bool {
			return !m.NodeStatus("m").Locked && strings.TrimSpace(m.Ctl("cluster", "unlock-key", "-q")) == opened
		})
		checkNoKeyOnDisk(m, opened)
	}
	c.CheckUntouched("locked again and again", before, m.AwaitTasks(3, "m"))

	pass, file := filepath.Join(t.TempDir(), "pass"), filepath.Join(t.TempDir(), "m.backup")
	if err := os.WriteFile(pass, []byte("correct horse\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	m.Ctl("backup", "create", "-o", file, "--passphrase-file", pass)
	m.KillWarren()
	m.Warren("recover", "--from", file, "--passphrase-file", pass, "--force").Must()
	m.Start("run")
	c.Await("what is recovered is locked", func() bool { return m.NodeStatus("m").Locked })
	unlock(m, keys[0]).Must()
	c.CheckUntouched("recovered", before, m.AwaitTasks(3, "m"))
}

// TestAutolockKiosk checks that a manifest directory with a secret is applied again after unlocking, and that its tasks run before that.
func TestAutolockKiosk(t *testing.T) {
	t.Parallel()
	c := harness.New(t)
	m, dir := c.Add("m"), t.TempDir()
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
	before := m.AwaitTasks(3, "m")
	key := strings.TrimSpace(m.Ctl("cluster", "update", "--autolock"))
	m.KillWarren()
	m.Start("run", "--manifests", dir)
	c.Await("it is locked", func() bool { return m.NodeStatus("m").Locked })
	if text := m.Get("/readyz").Body; !strings.Contains(text, "authority") || !strings.Contains(text, "warrenctl cluster unlock") {
		t.Errorf("readyz of a locked manager: %s", text)
	}
	c.CheckUntouched("locked", before, m.AwaitTasks(3, "m"))
	put(strings.Replace(guarded, "replicas: 3", "replicas: 2", 1))
	c.Await("the log says what the directory waits for", func() bool {
		return m.HasLogged("manifests were not applied") && m.HasLogged("warrenctl cluster unlock")
	})
	unlock(m, key).Must()
	m.AwaitTasks(2, "m")
	if text := m.Get("/readyz").Body; strings.Contains(text, "unlock") {
		t.Errorf("readyz of an unlocked manager: %s", text)
	}
}
