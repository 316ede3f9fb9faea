//go:build e2e

package cluster

import (
	"bytes"
	"crypto/sha256"
	"crypto/tls"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	ggcr "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/layout"
	"github.com/google/go-containerregistry/pkg/v1/mutate"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/artifacts"
	"warren.io/warren/e2e/harness"
)

// developer is somebody on a machine who has logged in to the cluster with --docker.
type developer struct {
	*harness.Node
	name, home string
}

func newDeveloper(m *harness.Node, name string, role v1.Role) developer {
	m.T.Helper()
	return developerOf(m, m, name, role)
}

// developerOf logs somebody on this machine in to a manager.
func developerOf(m, manager *harness.Node, name string, role v1.Role) developer {
	m.T.Helper()
	d := developer{m, name, m.T.TempDir()}
	if err := os.MkdirAll(filepath.Join(d.home, "docker"), 0o755); err != nil {
		m.T.Fatal(err)
	}
	token := strings.TrimSpace(manager.Ctl("token", "create", "--role", string(role), "--user", name))
	d.must(m.Binary("warrenctl"), "login", manager.APIAddress(), "--token", token, "--docker")
	return d
}

// run runs a program for which the developer's files are those in /etc/docker and the home directory.
func (d developer) run(program string, args ...string) harness.Result {
	const script = `mkdir -p /etc/docker && mount --bind "$HOME/docker" /etc/docker && exec "$@"`
	return d.Run("", "env", append([]string{"HOME=" + d.home, "REGISTRY_AUTH_FILE=" + d.home + "/.docker/config.json", "unshare", "--mount", "sh", "-c", script, "sh", program}, args...)...)
}

func (d developer) must(program string, args ...string) string {
	d.T.Helper()
	return d.run(program, args...).Must().Out
}

// refused runs a program that must fail with a text.
func (d developer) refused(want, program string, args ...string) {
	d.T.Helper()
	if r := d.run(program, args...); r.OK() || !strings.Contains(r.Stderr, want) {
		d.T.Errorf("%s %q: %v\nwant %q", program, args, r, want)
	}
}

// send sends a request as docker's daemon does, and expects a status.
func (d developer) send(method, url string, body io.Reader, want int, headers ...string) http.Header {
	d.T.Helper()
	if strings.HasPrefix(url, "/") {
		url = "https://" + d.APIAddress() + url
	}
	r, err := http.NewRequestWithContext(d.T.Context(), method, url, body)
	if err != nil {
		d.T.Fatal(err)
	}
	for _, h := range headers {
		name, value, _ := strings.Cut(h, ": ")
		r.Header.Set(name, value)
	}
	r.SetBasicAuth(d.name, strings.TrimSpace(d.must(d.Binary("warrenctl"), "login", "--docker", "--print")))
	web := &http.Client{Transport: &http.Transport{DialContext: d.Dial, DisableKeepAlives: true, TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}}
	got, err := web.Do(r)
	if err != nil {
		d.T.Fatal(err)
	}
	defer got.Body.Close()
	if text, _ := io.ReadAll(io.LimitReader(got.Body, 1000)); got.StatusCode != want {
		d.T.Fatalf("%s %s: %s %s; want %d", method, url, got.Status, text, want)
	}
	return got.Header
}

func sumOf(data []byte) string {
	sum := sha256.Sum256(data)
	return "sha256:" + hex.EncodeToString(sum[:])
}

// upload sends a blob as docker's daemon does: in one stream, and the digest at its end.
func (d developer) upload(repository string, data []byte) map[string]any {
	d.T.Helper()
	at := d.send("POST", "/v2/"+repository+"/blobs/uploads/", nil, 202).Get("Location")
	at = d.send("PATCH", at, io.MultiReader(bytes.NewReader(data)), 202).Get("Location")
	d.send("PUT", at+"?digest="+sumOf(data), nil, 201)
	return map[string]any{"digest": sumOf(data), "size": len(data)}
}

// installClients installs skopeo and buildah.
func installClients(t *testing.T) {
	t.Helper()
	harness.Local(t, "../../hack/fixtures/registry-clients").Must()
}

// TestRegistry has the usual clients push images to a manager and pull them. A node that has nothing then runs them, with no other registry.
func TestRegistry(t *testing.T) {
	t.Parallel()
	installClients(t)
	c := harness.New(t)
	m, w := c.Add("m"), c.Add("w")
	m.StartCluster(w)
	ci, viewer, at := newDeveloper(m, "ci", v1.RoleOperator), newDeveloper(m, "anna", v1.RoleViewer), "docker://"+m.APIAddress()

	ci.must("skopeo", "copy", "oci-archive:"+artifacts.HelloTar, at+"/shop/web:1")
	viewer.must("skopeo", "copy", at+"/shop/web:1", "oci-archive:"+viewer.home+"/back.tar")
	viewer.refused("requires the role operator", "skopeo", "copy", "oci-archive:"+artifacts.HelloTar, at+"/shop/web:1")
	ci.refused("unauthorized", "skopeo", "copy", "--dest-creds", "ci:secret", "oci-archive:"+artifacts.HelloTar, at+"/shop/web:1")

	t.Run("platforms", func(t *testing.T) { pushIndex(t, ci, at+"/shop/many:1") })
	t.Run("buildah", func(t *testing.T) { pushBuilt(ci, at+"/shop/built:1") })
	t.Run("docker", func(t *testing.T) { pushAsDocker(ci) })

	for name, image := range map[string]string{"web": "shop/web:1", "far": m.APIAddress() + "/shop/web:1", "built": "shop/built:1", "many": "shop/many:1"} {
		m.Apply(fmt.Sprintf("apiVersion: warren.io/v1\nkind: Service\nmetadata: {name: %s}\nspec: {image: %q, placement: {constraints: [node.name == w]}}\n", name, image))
	}
	m.AwaitTasks(4, "w")
}

// TestPushReachesManagers: what is pushed to one manager can be pulled from the others, and a later push to another one replaces it on all.
func TestPushReachesManagers(t *testing.T) {
	t.Parallel()
	installClients(t)
	c := harness.New(t)
	m1, m2 := c.Add("m1"), c.Add("m2")
	m1.StartCluster()
	m2.JoinAs("manager", m1)
	m1.AwaitNodes(v1.NodeReady, "m1", "m2")
	m1.AwaitQuorum(m1, m2)
	d := newDeveloper(m1, "ci", v1.RoleOperator)
	d.must(d.Binary("warrenctl"), "login", "--docker", m2.APIAddress())
	at := func(m *harness.Node) string { return "docker://" + m.APIAddress() + "/shop/web:1" }
	digest := func(m *harness.Node) string {
		out := d.run("skopeo", "inspect", "--format", "{{.Digest}}", at(m)).Out
		return strings.TrimSpace(out)
	}
	d.must("skopeo", "copy", "oci-archive:"+artifacts.HelloTar, at(m1))
	first := digest(m1)
	c.Await("the other manager has it", func() bool { return first != "" && digest(m2) == first })
	d.must("skopeo", "copy", "--format", "v2s2", "oci-archive:"+artifacts.HelloTar, at(m2))
	c.Await("the first manager has the new one", func() bool { now := digest(m1); return now != "" && now != first && now == digest(m2) })
	// The managers are no use to nodes of other kinds without what those run.
	pushIndex(t, d, "docker://"+m1.APIAddress()+"/shop/many:1")
	d.must("skopeo", "copy", "--override-arch", "arm64", "docker://"+m1.APIAddress()+"/shop/many:1", "docker://"+m1.APIAddress()+"/shop/arm:1")
	c.Await("the other manager has the variants for all machines", func() bool {
		many := d.run("skopeo", "copy", "--all", "docker://"+m2.APIAddress()+"/shop/many:1", "dir:"+t.TempDir()).Err
		arm := d.run("skopeo", "copy", "--override-arch", "arm64", "docker://"+m2.APIAddress()+"/shop/arm:1", "dir:"+t.TempDir()).Err
		return many == nil && arm == nil
	})
}

// pushIndex pushes an image for two platforms, and compares it with what comes back.
func pushIndex(t *testing.T, d developer, to string) {
	index, hello := ggcr.ImageIndex(empty.Index), artifacts.HelloImage(t)
	for _, arch := range []string{"amd64", "arm64"} {
		config, err := hello.ConfigFile()
		if err != nil {
			t.Fatal(err)
		}
		config = config.DeepCopy()
		config.Architecture = arch
		img, err := mutate.ConfigFile(hello, config)
		if err != nil {
			t.Fatal(err)
		}
		index = mutate.AppendManifests(index, mutate.IndexAddendum{Add: img, Descriptor: ggcr.Descriptor{Platform: &ggcr.Platform{OS: "linux", Architecture: arch}}})
	}
	dir := t.TempDir()
	path, err := layout.Write(dir, empty.Index)
	if err == nil {
		err = path.AppendIndex(index)
	}
	if err != nil {
		t.Fatal(err)
	}
	d.must("skopeo", "copy", "--all", "oci:"+dir, to)
	d.must("skopeo", "copy", "--all", to, "dir:"+dir+"/back")
	list, err := os.ReadFile(dir + "/back/manifest.json")
	if err != nil || sumOf(list) != d.send("HEAD", "/v2/shop/many/manifests/1", nil, 200).Get("Docker-Content-Digest") {
		t.Errorf("pulled %s %v", list, err)
	}
	want, err := index.IndexManifest()
	if err != nil {
		t.Fatal(err)
	}
	for _, m := range want.Manifests {
		data, err := os.ReadFile(dir + "/back/" + m.Digest.Hex + ".manifest.json")
		if err != nil || sumOf(data) != m.Digest.String() || !strings.Contains(string(list), m.Digest.Hex) {
			t.Errorf("%s: %s %v", m.Platform, data, err)
		}
	}
}

// pushBuilt builds an image on top of one in the cluster, and pushes it.
func pushBuilt(d developer, to string) {
	store := []string{"--root", d.home + "/root", "--runroot", d.home + "/run", "--storage-driver", "vfs"}
	buildah := func(args ...string) string { return strings.TrimSpace(d.must("buildah", append(store, args...)...)) }
	from := buildah("from", strings.Replace(to, "/built:", "/web:", 1))
	buildah("config", "--label", "built=yes", from)
	buildah("commit", from, "built")
	buildah("push", "built", to)
}

// pushAsDocker sends what docker's daemon sends, and spoils some of it.
func pushAsDocker(d developer) {
	config, layer := []byte(`{"os":"linux","architecture":"amd64","rootfs":{"type":"layers","diff_ids":[]}}`), []byte("a layer")
	m := map[string]any{"schemaVersion": 2, "mediaType": "application/vnd.docker.distribution.manifest.v2+json"}
	d.send("HEAD", "/v2/old/db/blobs/"+sumOf(layer), nil, 404)
	parts := []map[string]any{d.upload("old/db", layer), d.upload("old/db", config)}
	d.send("HEAD", "/v2/old/db/blobs/"+sumOf(layer), nil, 200)
	parts[0]["mediaType"], parts[1]["mediaType"] = "application/vnd.docker.image.rootfs.diff.tar.gzip", "application/vnd.docker.container.image.v1+json"
	m["layers"], m["config"] = parts[:1], parts[1]
	data, _ := json.Marshal(m)
	d.send("PUT", "/v2/old/db/manifests/1", bytes.NewReader(data), 201, "Content-Type: "+m["mediaType"].(string))
	if h := d.send("HEAD", "/v2/old/db/manifests/1", nil, 200); h.Get("Docker-Content-Digest") != sumOf(data) {
		d.T.Errorf("headers %v", h)
	}
	at := d.send("POST", "/v2/old/db/blobs/uploads/", bytes.NewReader(nil), 202).Get("Location")
	d.send("PUT", at+"?digest="+sumOf([]byte("other")), strings.NewReader("spoilt"), 400)
	d.send("GET", at, nil, 404)
	parts[0]["digest"] = sumOf([]byte("other"))
	data, _ = json.Marshal(m)
	d.send("PUT", "/v2/old/db/manifests/2", bytes.NewReader(data), 404, "Content-Type: "+m["mediaType"].(string))
	parts[0]["digest"], parts[0]["size"] = sumOf(layer), 1
	data, _ = json.Marshal(m)
	d.send("PUT", "/v2/old/db/manifests/2", bytes.NewReader(data), 400, "Content-Type: "+m["mediaType"].(string))
	if names := d.Ctl("image", "list"); !strings.Contains(names, "old/db:1") || strings.Contains(names, "old/db:2") {
		d.T.Errorf("images:\n%s", names)
	}
}

// TestLargeLayer pushes a layer of 320 MiB in constant memory, with a kill of the manager in the middle.
func TestLargeLayer(t *testing.T) {
	t.Parallel()
	c := harness.New(t)
	m := c.Add("m")
	m.StartCluster()
	d := newDeveloper(m, "ci", v1.RoleOperator)
	const size, chunk = 320 << 20, 64 << 20
	sum, zeros := sha256.New(), func(n int64) io.Reader { return io.LimitReader(zeroReader{}, n) }
	if _, err := io.Copy(sum, zeros(size)); err != nil {
		t.Fatal(err)
	}
	at := d.send("POST", "/v2/big/blobs/uploads/", nil, 202).Get("Location")
	d.send("PATCH", at, zeros(chunk), 202)
	m.KillWarren()
	m.StartManager()
	c.Await("it listens again", func() bool {
		conn, err := m.Dial(t.Context(), "tcp", m.APIAddress())
		return err == nil && conn.Close() == nil
	})
	m.AwaitNodes(v1.NodeReady, "m")
	if h := d.send("GET", at, nil, 204); h.Get("Range") != "0-"+strconv.Itoa(chunk-1) {
		t.Fatalf("after a kill: %v", h)
	}
	before := peakMemory(t, m, true)
	d.send("PATCH", at, zeros(size-chunk), 202, fmt.Sprintf("Content-Range: %d-%d", chunk, size-1))
	d.send("PUT", at+"?digest=sha256:"+hex.EncodeToString(sum.Sum(nil)), nil, 201)
	grown := peakMemory(t, m, false) - before
	t.Logf("warren has grown by %d KiB", grown)
	if grown > 48<<10 {
		t.Errorf("warren has grown by %d KiB", grown)
	}
}

type zeroReader struct{}

func (zeroReader) Read(b []byte) (int, error) { clear(b); return len(b), nil }

// peakMemory returns the most memory that warren has used since the last reset, in KiB.
func peakMemory(t *testing.T, m *harness.Node, reset bool) (kib int) {
	t.Helper()
	dir := fmt.Sprintf("/proc/%d/", m.Cmd.Process.Pid)
	if reset {
		if err := os.WriteFile(dir+"clear_refs", []byte("5"), 0); err != nil {
			t.Fatal(err)
		}
	}
	text, err := os.ReadFile(dir + "status")
	if err != nil {
		t.Fatal(err)
	}
	_, rest, _ := strings.Cut(string(text), "VmHWM:")
	if _, err := fmt.Sscan(rest, &kib); err != nil {
		t.Fatal(err)
	}
	return kib
}
