//go:build e2e

package network

import (
	"context"
	"crypto/ed25519"
	"encoding/pem"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"golang.org/x/crypto/ssh"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/artifacts"
	"warren.io/warren/e2e/harness"
)

// TestUpgradeSingleNode starts this warren on the data directory of a single node of the last release, and gives it the backups and a bundle
// that the release has written. Then the release gets the directory back, and reads a volume backup of this warren.
func TestUpgradeSingleNode(t *testing.T) {
	u := newUpgrade(t)
	m := u.Add("n1")
	m.Start("run", "--node-name", m.Name)
	m.AwaitNodes(v1.NodeReady, m.Name)
	m.ImportImage(m)
	u.createWiki(m, m)
	u.createBundles(m)
	pass := "--passphrase-file=" + u.path("pass")
	m.Ctl("backup", "create", "-o", u.path("cluster.backup"), pass)
	m.Ctl("volume", "backup", "wiki", "-o", u.path("wiki.volume"), pass)
	if u.stored = u.objects(m); u.stored["Secret/wiki"] == nil || u.stored["Volume/wiki"] == nil {
		t.Fatalf("objects are missing: %v", u.stored)
	}
	u.stop(m)
	if dir := os.Getenv("WARREN_RELEASED_FILES"); dir != "" {
		u.saveFiles(m, filepath.Join(dir, meta.LastRelease, "files"))
	}

	u.coldStart("", m)
	u.checkStored("after the upgrade", m)
	u.checkWiki(m, "wiki")
	m.Ctl("backup", "verify", u.path("cluster.backup"), pass)
	m.Ctl("volume", "restore", "copy", "--from", u.path("wiki.volume"), pass)
	m.Ctl("bundle", "apply", u.path("image.bundle"))
	u.checkWiki(m, "copy")
	u.changePassword(m)
	u.addRow(m)
	m.Ctl("backup", "create", "-o", u.path("new.backup"), pass)
	m.Ctl("volume", "backup", "wiki", "-o", u.path("new.volume"), pass)

	u.coldStart(u.old, m)
	u.checkWiki(m, "wiki")
	m.Ctl("backup", "verify", u.path("new.backup"), pass)
	m.Ctl("volume", "verify", u.path("new.volume"), pass)
}

// wiki returns a service with the secret wiki, which keeps rows in the volume of its own name.
func wiki(name string) string {
	return fmt.Sprintf(`apiVersion: warren.io/v1
kind: Service
metadata: {name: %[1]s}
spec:
  image: "warren.io/hello:1"
  args: [-rows, /data/rows]
  env: {PASSWORD: {secret: wiki, key: password}}
  mounts: [{path: /data, volume: %[1]s}, {secret: wiki}]
`, name)
}

// createWiki runs the service wiki on a machine, with three rows in its volume.
func (u *upgrade) createWiki(m, on *harness.Node) {
	u.T.Helper()
	u.password = "swordfish"
	m.Ctl("create", "secret", "wiki", "--from-literal", "password="+u.password)
	m.Ctl("create", "volume", "wiki", "--node", on.Name)
	m.Apply(wiki("wiki"))
	u.checkWiki(m, "wiki")
	for range 3 {
		u.addRow(m)
	}
}

// changePassword changes the secret, and waits for the task that has the new value.
func (u *upgrade) changePassword(m *harness.Node) {
	u.T.Helper()
	u.password += "!"
	m.Ctl("create", "secret", "wiki", "--from-literal", "password="+u.password, "--overwrite")
	u.checkWiki(m, "wiki")
}

func (u *upgrade) addRow(m *harness.Node) {
	u.T.Helper()
	u.rows++
	if got, err := u.ask(m, "wiki", http.MethodPost, "/rows"); err != nil || got != strconv.Itoa(u.rows) {
		u.T.Fatalf("row %d: %q, %v", u.rows, got, err)
	}
}

// checkWiki waits until the task of a service has the present password, and checks its rows.
func (u *upgrade) checkWiki(m *harness.Node, service string) {
	u.T.Helper()
	u.Await(service+" has the password "+u.password, func() bool {
		env, err := u.ask(m, service, http.MethodGet, "/env")
		return err == nil && strings.Contains(env+"\n", "PASSWORD="+u.password+"\n")
	})
	// After a cold start, the task may have answered while its status was still that from before the reboot.
	var got string
	u.Await(service+" tells its rows", func() bool {
		var err error
		got, err = u.ask(m, service, http.MethodGet, "/rows")
		return err == nil
	})
	if got != strconv.Itoa(u.rows) {
		u.T.Errorf("%s has %q rows, want %d", service, got, u.rows)
	}
}

// ask sends a request to the ready task of a service, as m knows it, from the task's own machine.
func (u *upgrade) ask(m *harness.Node, service, method, path string) (string, error) {
	for _, task := range harness.Items[v1.Task](m, "tasks") {
		if !strings.HasPrefix(task.Metadata.Name, service+"-") || !task.Status.Ready || !task.Metadata.Deleted.IsZero() {
			continue
		}
		ctx, cancel := context.WithTimeout(u.T.Context(), harness.Timeout/10)
		defer cancel()
		request, err := http.NewRequestWithContext(ctx, method, "http://"+net.JoinHostPort(task.Status.Address, "8080")+path, nil)
		if err != nil {
			return "", err
		}
		r, err := (&http.Transport{DialContext: u.Named(task.Spec.Node).Dial, DisableKeepAlives: true}).RoundTrip(request)
		if err != nil {
			return "", err
		}
		defer r.Body.Close()
		body, err := io.ReadAll(r.Body)
		return strings.TrimSpace(string(body)), err
	}
	return "", fmt.Errorf("%s has no ready task", service)
}

// createBundles writes the service copy into image.bundle with its image, and into site.bundle without. The cluster accepts their signer.
func (u *upgrade) createBundles(m *harness.Node) {
	u.T.Helper()
	_, key, err := ed25519.GenerateKey(nil)
	if err != nil {
		u.T.Fatal(err)
	}
	private, err := ssh.MarshalPrivateKey(key, "")
	if err != nil {
		u.T.Fatal(err)
	}
	public, err := ssh.NewPublicKey(key.Public())
	if err != nil {
		u.T.Fatal(err)
	}
	signer := strings.TrimSpace(string(ssh.MarshalAuthorizedKey(public))) + " anna"
	u.write("key", string(pem.EncodeToMemory(private)))
	u.write("signer.pub", signer+"\n")
	u.write("site/copy.yaml", wiki("copy"))
	m.Apply(fmt.Sprintf("apiVersion: warren.io/v1\nkind: Bundle\nmetadata: {name: site}\nspec: {verify: [%q]}\n", signer))
	for file, flag := range map[string]string{"image.bundle": "--image=" + artifacts.HelloTar, "site.bundle": "--allow-missing"} {
		m.Ctl("bundle", "create", "-f", u.path("site"), "--name", "site", "--key", u.path("key"), "-o", u.path(file), flag)
	}
}

// saveFiles keeps what is small enough for the repository, for the fast tests of e2e/release. See hack/released/files.
func (u *upgrade) saveFiles(m *harness.Node, dir string) {
	u.T.Helper()
	for _, args := range [][]string{
		{"install", "-D", "-m", "644", "-t", dir, u.path("cluster.backup"), u.path("wiki.volume"), u.path("site.bundle"), u.path("signer.pub")},
		{"tar", "--sparse", "-czf", filepath.Join(dir, "data.tar.gz"), "-C", m.DataDir, "node.json", "keys", "etcd"},
	} {
		harness.Local(u.T, args[0], args[1:]...).Must()
	}
}
