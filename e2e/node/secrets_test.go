//go:build e2e

package node

import (
	"bytes"
	"io/fs"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"warren.io/warren/e2e/harness"
)

// canary may be in no file of a node.
const canary = "c4nary-of-the-vault"

const database = `apiVersion: warren.io/v1
kind: Secret
metadata: {name: db}
spec:
  stringData: {user: bob, password: ` + canary + `}
`

// checkSealed fails the test if the canary is in a file of the node or in its output.
func checkSealed(w *harness.Node) {
	w.T.Helper()
	for _, dir := range []string{w.DataDir, w.RunDir} {
		err := filepath.WalkDir(dir, func(path string, e fs.DirEntry, err error) error {
			if path == filepath.Join(w.RunDir, "secrets") { // in memory, for tasks
				return filepath.SkipDir
			}
			if err != nil || !e.Type().IsRegular() {
				return nil // disappeared, or not a file
			}
			if data, _ := os.ReadFile(path); bytes.Contains(data, []byte(canary)) {
				w.T.Errorf("%s holds a secret", path)
			}
			return nil
		})
		if err != nil {
			w.T.Error(err)
		}
	}
	log := w.Log()
	bundle := filepath.Join(w.T.TempDir(), "bundle.tar.gz")
	w.Ctl("debug", "bundle", "-o", bundle)
	unpacked, err := exec.Command("tar", "xzOf", bundle).Output()
	if err != nil || len(unpacked) == 0 {
		w.T.Errorf("debug bundle: %v", err)
	}
	for what, text := range map[string]string{"the log": log, "the bundle": string(unpacked), "events": w.Ctl("events"), "audit": w.Ctl("audit"), "get": w.Ctl("get", "all", "-o", "yaml")} {
		if strings.Contains(text, canary) {
			w.T.Errorf("%s shows a secret", what)
		}
	}
}

// checkSecretReadable checks that the node can still read the secret: only then it sees that nothing would change.
func checkSecretReadable(w *harness.Node) {
	w.T.Helper()
	w.Await("the secret is known", func() bool {
		r := w.Feed(database, "diff", "-f", "-")
		return r.Code == 0 && r.Text() == ""
	})
}

// TestSecretsOfALonelyNode checks a node that nobody can reach, which has no authority. Its first secret works all the same, also from a
// kiosk's directory, and survives restarts, kill -9, a recovery from a backup, and a later start with --listen.
func TestSecretsOfALonelyNode(t *testing.T) {
	t.Parallel()
	w, boot := harness.New(t).Add("a"), t.TempDir()
	write(t, filepath.Join(boot, "db.yaml"), database)
	w.StartAlone("--manifests", boot)
	w.AwaitReady()
	checkSecretReadable(w)
	checkSealed(w)
	w.KillWarren()
	w.StartAlone("--manifests", boot)
	w.AwaitReady()
	checkSecretReadable(w)
	if got := w.Ctl("get", "secret/db", "-o", "jsonpath={.metadata.generation}"); got != "1\n" {
		t.Errorf("after a restart the secret is of generation %s", got)
	}
	write(t, filepath.Join(boot, "db.yaml"), strings.Replace(database, canary, "["+canary+"]", 1))
	awaitManifestsCheck(w, "db.yaml:5")
	checkSealed(w)

	dir, pass := backupDir(t)
	file := filepath.Join(dir, "a.backup")
	w.Ctl("backup", "create", "-o", file, "--passphrase-file", pass)
	w.Terminate()
	w.Warren("reset", "--yes").Must().Text()
	w.Ctl("backup", "restore", file, "--passphrase-file", pass, "--data-dir", w.DataDir, "--run-dir", w.RunDir)
	w.StartAlone()
	w.AwaitReady()
	checkSecretReadable(w)
	w.Terminate()
	w.StartAlone("--listen", "127.0.0.1:7070")
	w.AwaitReady()
	checkSecretReadable(w)
	checkSealed(w)
}

// TestKilledAtTheFirstSecret kills a node while it creates its encryption keys. The next attempt works.
func TestKilledAtTheFirstSecret(t *testing.T) {
	t.Parallel()
	w := harness.New(t).Add("a")
	for range 3 {
		w.StartAlone()
		w.AwaitReady()
		pause := time.Duration(rand.IntN(700)) * time.Millisecond
		cmd := w.Program(w.Binary("warrenctl"), "apply", "-f", "-")
		cmd.Stdin = strings.NewReader(database)
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		time.Sleep(pause) // the moment is the subject of the test
		w.KillWarren()
		_ = cmd.Wait()
		w.StartAlone()
		w.AwaitReady()
		w.Apply(database)
		checkSecretReadable(w)
		t.Logf("killed after %s", pause)
		w.Terminate()
		w.Warren("reset", "--yes").Must().Text()
	}
}

// TestNewDataKey checks that secrets can be read and written during a key rotation, which a restarted node continues.
func TestNewDataKey(t *testing.T) {
	t.Parallel()
	w := startNode(t)
	w.Apply(database)
	w.Apply(service("web", image+"env: {PASSWORD: {secret: db, key: password}}"))
	w.Ctl("cluster", "rotate-key")
	checkSecretReadable(w)
	for range 2 {
		pause := time.Duration(rand.IntN(500)) * time.Millisecond
		cmd := w.Program(w.Binary("warrenctl"), "cluster", "rotate-key")
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		time.Sleep(pause) // the moment is the subject of the test
		w.KillWarren()
		_ = cmd.Process.Kill() // the command would wait for the node
		_ = cmd.Wait()
		w.StartAlone()
		w.AwaitReady()
		checkSecretReadable(w)
		w.Await("all is sealed anew", func() bool {
			r := w.Try("get", "cluster/warren", "-o", "jsonpath={.spec.dataKey} {.status.dataKey}")
			wish, done, _ := strings.Cut(strings.TrimSpace(r.Out), " ")
			return r.Code == 0 && wish != "" && wish == done
		})
		checkSecretReadable(w)
		t.Logf("killed after %s", pause)
	}
	if got := w.Ctl("get", "secret/db", "-o", "jsonpath={.metadata.generation}"); got != "1\n" {
		t.Errorf("sealed anew, the secret is of generation %s", got)
	}
	checkSealed(w)
}

// TestNewAuthorityAfterNewDataKey has a leader that has read the Authority before it had the key to open it.
func TestNewAuthorityAfterNewDataKey(t *testing.T) {
	t.Parallel()
	w := startNode(t)
	w.Apply(database)
	w.Apply(service("web", image+"env: {PASSWORD: {secret: db, key: password}}"))
	for _, rotate := range [][]string{{"cluster", "unlock-key", "--rotate"}, {"cluster", "rotate-key"}} {
		w.Ctl(rotate...)
		w.Ctl("cluster", "rotate-ca")
		checkSecretReadable(w)
	}
}
