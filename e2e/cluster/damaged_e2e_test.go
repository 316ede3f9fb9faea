//go:build e2e

package cluster

import (
	"encoding/json"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"warren.io/warren/e2e/harness"
)

// damages are what a power cut or a worn card does to a file.
var damages = []struct {
	how string
	do  func([]byte) []byte
}{
	{"emptied", func([]byte) []byte { return nil }},
	{"cut off", func(b []byte) []byte { return b[:len(b)/2] }},
	{"first page zeroed", func(b []byte) []byte { return append(make([]byte, min(len(b), 4096)), b[min(len(b), 4096):]...) }},
}

// TestDamagedFiles damages every file in the data directories of a manager and a worker, except those of etcd and containerd, which have
// their own tests. The node recreates what it can; for the rest it says what to do, and that works.
func TestDamagedFiles(t *testing.T) {
	t.Parallel()
	c := harness.New(t)
	m, w := c.Add("m"), c.Add("w")
	m.StartCluster(w)
	c.Await("the authority is sealed", func() bool { _, err := os.Stat(keyFile(m, "ca.key")); return err != nil })
	const allowedPath = "/srv/receipts"
	m.Ctl("cluster", "set", "allow-host-path="+allowedPath)
	type test struct {
		at    *harness.Node
		files []string // at once: each can be recreated without the others
		says  string   // of the files that cannot be recreated
	}
	tests := []test{
		{m, []string{"audit/audit.log", "keys/admin.crt", "keys/ca.crt", "keys/clock", "keys/clock.floor", "keys/mesh.key", "keys/secrets.key", "keys/node.crt", "keys/node.key", "keys/server.crt", "lock", "node.json", "reserve", "settings.json", "unclean", "version"}, ""},
		{m, []string{"keys/admin.key", "keys/ca.sealed", "keys/server.key", "node.copy.json"}, ""},
		{m, []string{"keys/unlock.key"}, "warren run --unlock-key-file FILE"},
		{w, []string{"journal/journal", "keys/clock", "keys/clock.floor", "keys/mesh.key", "keys/secrets.key", "lock", "node.json", "reserve", "settings.json", "unclean", "version"}, ""},
		{w, []string{"node.copy.json"}, ""},
		{w, []string{"keys/ca.crt"}, "restore them and restart warren"},
		{w, []string{"keys/node.crt"}, "restore them and restart warren"},
		{w, []string{"keys/node.key"}, "restore them and restart warren"},
	}
	for _, x := range []*harness.Node{m, w} {
		for _, file := range dataFiles(x) {
			if !slices.ContainsFunc(tests, func(e test) bool { return e.at == x && slices.Contains(e.files, file) }) {
				t.Errorf("nobody knows what becomes of %s of %s when it is damaged", file, x.Name)
			}
		}
	}
	for i, e := range tests {
		for j, d := range damages {
			if len(e.files) == 1 && (i+j)%len(damages) != 0 { // one damage each is enough
				continue
			}
			whole := damageFiles(e.at, d.do, e.files...)
			what := strings.Join(e.files, ", ") + " of " + e.at.Name + " " + d.how
			if e.says != "" {
				c.Await(what+": what helps is said", func() bool { return e.at.HasLogged(e.says) })
				restartWith(e.at, whole)
			}
			c.Await(what+": all goes on", func() bool { return works(c, m, w) })
			c.Await(what+": the settings are on disk", func() bool {
				text, _ := os.ReadFile(filepath.Join(e.at.DataDir, "settings.json"))
				return json.Valid(text) && strings.Contains(string(text), allowedPath)
			})
		}
	}
	damageFiles(w, damages[0].do, "keys/node.key")
	c.Await("the way out is said", func() bool { return w.HasLogged("warrenctl node rm on a manager") })
	w.KillWarren()
	w.Warren("reset", "--yes").Must()
	m.Ctl("node", "rm", "w", "--force")
	w.Join(m)
	c.Await("a worker that has lost its key joins anew", func() bool { return works(c, m, w) })
	x := c.Add("x")
	x.JoinAs("manager", m)
	m.AwaitQuorum(m, x)
	checkKeyFiles(c, []*harness.Node{m, x}, w)
	damageFiles(x, damages[0].do, "keys/unlock.key")
	c.Await("a manager gets the unlock key from another one", func() bool { return x.HasLogged("fetching it from another manager") })
	checkKeyFiles(c, []*harness.Node{m, x}, w)
}

// dataFiles returns the files in the data directory that do not belong to etcd or containerd.
func dataFiles(m *harness.Node) (all []string) {
	m.T.Helper()
	err := fs.WalkDir(os.DirFS(m.DataDir), ".", func(path string, d fs.DirEntry, err error) error {
		if err == nil && d.IsDir() && slices.Contains([]string{"bin", "containerd", "etcd", "logs", "reserve-inodes"}, path) {
			return fs.SkipDir
		}
		if err == nil && !d.IsDir() && !strings.HasSuffix(path, ".new") { // it is just being written
			all = append(all, path)
		}
		return err
	})
	if err != nil {
		m.T.Fatal(err)
	}
	return all
}

// damageFiles changes files of a stopped node and returns their former content.
func damageFiles(m *harness.Node, how func([]byte) []byte, files ...string) map[string][]byte {
	m.T.Helper()
	was, damaged := map[string][]byte{}, map[string][]byte{}
	for _, file := range files {
		m.Await(file+" of "+m.Name+" is there", func() bool { _, err := os.Stat(filepath.Join(m.DataDir, file)); return err == nil })
	}
	m.KillWarren()
	for _, file := range files {
		data, err := os.ReadFile(filepath.Join(m.DataDir, file))
		if err != nil {
			m.T.Fatal(err)
		}
		was[file], damaged[file] = data, how(slices.Clone(data))
	}
	restartWith(m, damaged)
	return was
}

// restartWith runs a node again with other files.
func restartWith(m *harness.Node, files map[string][]byte) {
	m.T.Helper()
	m.KillWarren()
	for file, data := range files {
		if err := os.WriteFile(filepath.Join(m.DataDir, file), data, 0o600); err != nil {
			m.T.Fatal(err)
		}
	}
	if err := os.Truncate(m.LogFile, 0); err != nil {
		m.T.Fatal(err)
	}
	m.Start("run")
}

// works reports whether the manager reaches the worker, users reach the manager with its keys, and it can admit nodes.
func works(c *harness.Cluster, m, w *harness.Node) bool {
	asked := m.Try("image", "list", "--node", w.Name).Err
	known := w.Try("--server", m.APIAddress(), "--keys", filepath.Join(m.DataDir, "keys"), "get", "nodes").Err
	admits := m.Try("token", "create", "--role", "worker").Err
	return asked == nil && known == nil && admits == nil
}
