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
	"warren.io/warren/runtime/addons/gitops/git/gittest"
	"warren.io/warren/runtime/host/images/registry/registrytest"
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
    set: {devices: [scanner=/dev/full], hostPaths: ["%s"], registryMirrors: ["shops.example=http://%s"],
      rebootWindow: "Sat,Sun 03:00-05:00 Europe/Berlin"}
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

// TestShopWithoutALogin runs no command on the machine of a shop after its first boot.
func TestShopWithoutALogin(t *testing.T) {
	t.Parallel()
	o := newOffice(t)
	shop := o.bootShop()
	mirror, mirrorAddress := o.serveTills()
	repository, dir := gittest.Serve(t, nil), toolsDir(t)
	url := "http://" + o.serve(repository.Backend) + "/work/.git"
	commit := func(file, text string) { repository.Commit(map[string]string{file: text}) }

	t.Log("a device, a host path, a mirror and a window for reboots")
	settings := fmt.Sprintf(shopSettings, dir, mirrorAddress)
	commit("cluster.yaml", settings)
	commit("till.yaml", fmt.Sprintf(shopTill, 1, dir))
	shop.Ctl("label", "node/n1", "kind=till")
	shop.Ctl("apply", "-f", writeFile(t, "source.yaml", fmt.Sprintf(shopSource, url)))
	shop.AwaitSaying("only a source with allowNodeSettings", "describe", "gitsource/shops")
	shop.Ctl("patch", "gitsource/shops", "-p", `{"spec": {"allowNodeSettings": true}}`)
	shop.AwaitSaying(`^Healthy +True`, "describe", "gitsource/shops")
	shop.AwaitSaying(`^device +scanner=/dev/full +cluster: node.labels.kind == till$`, "describe", "node/n1")
	shop.AwaitSaying(`^reboot-window +Sat,Sun 03:00-05:00 Europe/Berlin +cluster`, "describe", "node/n1")
	shop.AwaitSaying("no space left", inTill("write", "/dev/scanner")...)
	processes := shop.processes()
	checkUntouched := func() {
		t.Helper()
		if now := shop.processes(); now != processes {
			t.Fatalf("the tasks were\n%sand are\n%s", processes, now)
		}
	}

	t.Log("a wrong proxy, and the commit that removes it")
	commit("cluster.yaml", settings+fmt.Sprintf("  - set: {httpProxy: 'http://%s:1', httpsProxy: 'http://%[1]s:1'}\n", o.relay.Address.Addr()))
	shop.AwaitSaying(`^http-proxy .* cluster \(undone\)`, "describe", "node/n1")
	commit("cluster.yaml", settings)
	shop.AwaitSaying(`^http-proxy +none +default\nhttps-proxy`, "describe", "node/n1")
	shop.AwaitSaying(`^Healthy +True`, "describe", "gitsource/shops")
	checkUntouched()

	t.Log("a release crosses a slow link ahead of the window")
	shop.setWindow(time.Now().Add(6 * time.Hour))
	mirror.Set(registrytest.Rules{Slow: time.Second}) // for each 64 KiB
	commit("till.yaml", fmt.Sprintf(shopTill, 2, dir))
	o.anna.AwaitSaying(`downloading \d+ %`, "site", "ls")
	shop.AwaitSaying("ready, waits for ", "describe", "gitsource/shops") // the relay learns it up to a minute later
	o.anna.AwaitSaying("ready, waits for ", "site", "ls")
	downloaded := mirror.Sent("")
	checkUntouched()

	t.Log("the window opens during a sale")
	shop.Ctl(inTill("mkdir", "/run/updates/lock")...)
	opens := time.Now().Add(time.Minute).Truncate(time.Minute)
	shop.setWindow(opens)
	shop.AwaitSaying("waits for the update lock", "describe", "gitsource/shops")
	if now := time.Now(); now.Before(opens) {
		t.Errorf("the release asked for the lock at %s, before the window at %s", now, opens)
	}
	shop.AwaitSaying("update lock", "why", "service/till")
	checkUntouched()

	t.Log("the sale ends")
	shop.Try(inTill("remove", "/run/updates/lock")...) // the task may stop before the answer
	shop.AwaitSaying(`\Ashops.example/till:2\S* true\s*\z`, "get", "tasks", "-o", "jsonpath={.items[*].spec.image} {.items[*].status.ready}")
	if late := mirror.Sent("") - downloaded; late > 64<<10 {
		t.Errorf("%d bytes were downloaded after the shop was ready, want only manifests", late)
	}
}

// bootShop returns the laptop of the head office, at a new shop.
func (o *office) bootShop() laptop {
	machine := o.shop("shop")[0]
	machine.Env = []string{"HTTP_PROXY=", "http_proxy=", "HTTPS_PROXY=", "https_proxy=", "NO_PROXY=", "no_proxy="}
	machine.Start("run", "--node-name", "n1", "--relay-token", o.anna.token("site", "add", "shop"))
	shop := o.anna.at("shop")
	shop.AwaitSaying(`^n1 +Ready`, "get", "nodes")
	return shop
}

func (l laptop) processes() string {
	return l.Ctl("get", "tasks", "-o", "jsonpath={.items[*].status.pid}")
}

func (l laptop) setWindow(from time.Time) {
	clock := func(t time.Time) string { return t.UTC().Format("15:04") }
	l.Ctl("patch", "gitsource/shops", "-p",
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
	shop := newOffice(t).bootShop()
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
