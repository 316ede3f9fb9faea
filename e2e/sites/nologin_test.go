//go:build e2e

package sites

import (
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/registry"
	"github.com/google/go-containerregistry/pkg/v1/remote"

	"warren.io/warren/e2e/artifacts"
	"warren.io/warren/e2e/harness"
	"warren.io/warren/runtime/git/gittest"
	"warren.io/warren/runtime/host/containerd/registry/registrytest"
)

const (
	shopSource = `{apiVersion: warren.io/v1, kind: GitSource, metadata: {name: shops},
  spec: {url: "%s", interval: 5s}}`
	shopSettings = `apiVersion: warren.io/v1
kind: Cluster
metadata: {name: warren}
spec:
  suspectAfter: 1m
  downAfter: 2m
  nodeSettings:
  - nodes: {constraints: [node.labels.kind == till]}
    set: {devices: [scanner=/dev/full], hostPaths: ["%s"], registryMirrors: ["shops.example=http://%s"]}
`
	shopTill = `apiVersion: warren.io/v1
kind: Service
metadata: {name: till}
spec:
  image: shops.example/till:%d
  devices: [{class: scanner, path: /dev/scanner}]
  mounts: [{hostPath: "%s", path: /shop}]
  updateLock: {timeout: 30m}
`
)

// TestShopsWithoutALogin runs no command on the machines of three shops after their first boot.
func TestShopsWithoutALogin(t *testing.T) {
	t.Parallel()
	o := newOffice(t)
	all := o.bootShops("north", "south", "west")
	mirror, mirrorAddress := o.serveTills()
	repository, dir := gittest.Serve(t, nil), toolsDir(t)
	url := "http://" + o.serve(repository.Backend) + "/work/.git"
	commit := func(file, text string) { repository.Commit(map[string]string{file: text}) }

	t.Log("a device, a host path and a mirror")
	settings := fmt.Sprintf(shopSettings, dir, mirrorAddress)
	commit("cluster.yaml", settings)
	commit("till.yaml", fmt.Sprintf(shopTill, 1, dir))
	all.run("label", "node/n1", "kind=till")
	all.run("apply", "-f", writeFile(t, "source.yaml", fmt.Sprintf(shopSource, url)))
	all.await("only a source with allowNodeSettings", "describe", "gitsource/shops")
	all.run("patch", "gitsource/shops", "-p", `{"spec": {"allowNodeSettings": true}}`)
	all.await(`^Healthy +True`, "describe", "gitsource/shops")
	all.await(`^device +scanner=/dev/full +cluster: node.labels.kind == till$`, "describe", "node/n1")
	all.await("no space left", inTill("write", "/dev/scanner")...)
	processes := all.processes()
	checkUntouched := func() {
		t.Helper()
		if now := all.processes(); now != processes {
			t.Fatalf("the tasks were\n%sand are\n%s", processes, now)
		}
	}

	t.Log("a wrong proxy, and the commit that removes it")
	commit("cluster.yaml", settings+fmt.Sprintf("  - set: {httpProxy: 'http://%s:1', httpsProxy: 'http://%[1]s:1'}\n", o.relay.Address.Addr()))
	all.await(`^http-proxy .* cluster \(undone\)`, "describe", "node/n1")
	commit("cluster.yaml", settings)
	all.await(`^http-proxy +none +default\nhttps-proxy`, "describe", "node/n1")
	all.await(`^Healthy +True`, "describe", "gitsource/shops")
	checkUntouched()

	t.Log("a release crosses a slow link ahead of the window")
	all.setWindow(time.Now().Add(6 * time.Hour))
	mirror.Set(registrytest.Rules{Slow: time.Second}) // for each 64 KiB
	commit("till.yaml", fmt.Sprintf(shopTill, 2, dir))
	o.anna.AwaitSaying(`downloading \d+ %`, "site", "ls")
	all.await("ready, waits for ", "describe", "gitsource/shops") // the relay learns it up to a minute later
	o.anna.AwaitSaying(`(ready, waits for .*\n.*){3}`, "site", "ls")
	downloaded := mirror.Sent("")
	checkUntouched()

	t.Log("the window opens during a sale")
	all.run(inTill("mkdir", "/run/updates/lock")...)
	opens := time.Now().Add(time.Minute).Truncate(time.Minute)
	all.setWindow(opens)
	all[0].AwaitSaying("waits for the update lock", "describe", "gitsource/shops")
	if now := time.Now(); now.Before(opens) {
		t.Errorf("the release asked for the lock at %s, before the window at %s", now, opens)
	}
	all.await("update lock", "why", "service/till")
	checkUntouched()

	t.Log("the sale ends")
	for _, shop := range all {
		shop.Try(inTill("remove", "/run/updates/lock")...) // the task may stop before the answer
	}
	all.await(`\Ashops.example/till:2\S* true\s*\z`, "get", "tasks", "-o", "jsonpath={.items[*].spec.image} {.items[*].status.ready}")
	if late := mirror.Sent("") - downloaded; late > 64<<10 {
		t.Errorf("%d bytes were downloaded after the shops were ready, want only manifests", late)
	}
}

// chain is the laptop of the head office, at each of its shops.
type chain []laptop

func (o *office) bootShops(names ...string) (all chain) {
	for _, shop := range names {
		machine := o.shop(shop)[0]
		machine.Env = []string{"HTTP_PROXY=", "http_proxy=", "HTTPS_PROXY=", "https_proxy=", "NO_PROXY=", "no_proxy="}
		machine.Start("run", "--node-name", "n1", "--relay-token", o.anna.token("site", "add", shop))
		all = append(all, o.anna.at(shop))
	}
	all.await(`^n1 +Ready`, "get", "nodes")
	return all
}

func (c chain) run(args ...string) string {
	c[0].T.Helper()
	var out strings.Builder
	for _, shop := range c {
		out.WriteString(shop.Ctl(args...) + "\n")
	}
	return out.String()
}

func (c chain) await(pattern string, args ...string) {
	c[0].T.Helper()
	for _, shop := range c {
		shop.AwaitSaying(pattern, args...)
	}
}

func (c chain) processes() string {
	return c.run("get", "tasks", "-o", "jsonpath={.items[*].status.pid}")
}

func (c chain) setWindow(from time.Time) {
	clock := func(t time.Time) string { return t.UTC().Format("15:04") }
	c.run("patch", "gitsource/shops", "-p",
		fmt.Sprintf(`{"spec": {"timeZone": "UTC", "windows": [{"from": %q, "to": %q}]}}`, clock(from), clock(from.Add(time.Hour))))
}

// toolsDir returns a directory with the program that acts for the till.
func toolsDir(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	build := exec.CommandContext(t.Context(), "go", "build", "-o", filepath.Join(dir, "inside"), "../node/testdata/inside")
	build.Env = append(os.Environ(), "CGO_ENABLED=0")
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("build: %v\n%s", err, out)
	}
	return dir
}

func inTill(args ...string) []string {
	return append([]string{"exec", "service/till", "/shop/inside"}, args...)
}

// serve runs a server at head office, and returns its address.
func (o *office) serve(h http.Handler) string {
	l := o.relay.Listen(o.relay.Address.Addr().String() + ":0")
	o.T.Cleanup(func() { _ = l.Close() })
	go func() { _ = http.Serve(l, h) }()
	return l.Addr().String()
}

// serveTills starts a registry with two versions of the till.
func (o *office) serveTills() (mirror *registrytest.Registry, address string) {
	mirror = registrytest.New(registry.New(registry.Logger(log.New(io.Discard, "", 0))))
	local := httptest.NewServer(mirror)
	defer local.Close()
	till, err := name.NewRepository(local.Listener.Addr().String() + "/till")
	harness.Must(o.T, err)
	harness.Must(o.T, remote.Write(till.Tag("1"), artifacts.HelloImage(o.T)))
	harness.Must(o.T, remote.Write(till.Tag("2"), artifacts.ChunkedImage(o.T, "", [][]byte{[]byte(gittest.Noise(1, 2<<20))})))
	return mirror, o.serve(mirror)
}

// TestPrintedCommandGrantsAll pastes the command that apply prints into a shell.
func TestPrintedCommandGrantsAll(t *testing.T) {
	t.Parallel()
	shop := newOffice(t).bootShops("shop")[0]
	shop.Ctl("image", "import", artifacts.HelloTar)
	project := writeFile(t, "compose.yaml", fmt.Sprintf(`name: gateway
services:
  broker: {image: "warren.io/hello:1", network_mode: host}
  monitor: {image: "warren.io/hello:1", privileged: true, volumes: ["%s/anna's files:/data"]}
  stick: {image: "warren.io/hello:1", devices: ["/dev/full:/dev/ttyACM0"]}
`, t.TempDir()))
	r := shop.Try("apply", "-f", project)
	t.Log(r.Stderr)
	_, command, found := strings.Cut(r.Stderr, "can grant them:\n")
	if r.OK() || !found {
		t.Fatalf("apply: error = %v, want a refusal with a command", r.Err)
	}
	shop.Run("", "sh", "-c", filepath.Dir(shop.Binary("warrenctl"))+"/"+strings.TrimSpace(command)).Must()
	if r := shop.Try("apply", "-f", project, "--wait"); !r.OK() || strings.Contains(r.Stderr, "are missing") {
		t.Fatalf("apply after the command: %v", r)
	}
}
