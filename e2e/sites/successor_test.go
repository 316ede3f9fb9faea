//go:build e2e

package sites

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/artifacts"
	"warren.io/warren/e2e/backupservers"
	"warren.io/warren/e2e/harness"
	"warren.io/warren/e2e/testbed"
)

const (
	doorAddress = "198.51.100.200"
	// tillWithPrices needs a host path that only the first box allows in its own settings.
	tillWithPrices = `{apiVersion: warren.io/v1, kind: Service, metadata: {name: till}, spec: {image: "warren.io/hello:1",
  mounts: [{path: /data, volume: db}, {path: /prices, hostPath: %q, readOnly: true}]}}
---
{apiVersion: warren.io/v1, kind: FloatingAddress, metadata: {name: door}, spec: {address: ` + doorAddress + `}}`
	appendOnlyTarget = `{apiVersion: warren.io/v1, kind: Secret, metadata: {name: vault},
  spec: {stringData: {pass: correct horse battery, accessKeyID: %q, secretAccessKey: %q}}}
---
{apiVersion: warren.io/v1, kind: BackupTarget, metadata: {name: offsite},
  spec: {url: %q, credentials: vault, passphrase: {secret: vault, key: pass}, appendOnly: true, excludeHostData: [journal]}}`
	journalOnEachNode = `{apiVersion: warren.io/v1, kind: Service, metadata: {name: journal},
  spec: {image: "warren.io/hello:1", mode: Global, mounts: [{path: /journal, hostPath: %q}]}}`
	deadMansSwitch = `{apiVersion: warren.io/v1, kind: Notification, metadata: {name: office},
  spec: {site: shop, url: "http://%s/hook", heartbeat: {every: 1s}}}`
)

// replacedShop is the site shop, whose first manager is n1. Its key to the bucket can delete no backups.
type replacedShop struct {
	*office
	bucket     backupservers.Server
	first      *harness.Node
	enrollment string // the token in the image
	prices     string // the host path that the first box allows
}

func newReplacedShop(t *testing.T) replacedShop {
	s := replacedShop{office: newOffice(t), bucket: backupservers.Versioned(t, t.TempDir()).Site}
	s.anna.Env = slices.Concat(s.anna.Env, s.bucket.Env(), []string{"WARREN_PASSPHRASE=correct horse battery"})
	s.first, s.enrollment = s.box("first"), s.anna.token("site", "token", "image")
	s.prices = filepath.Dir(writeFile(t, "prices", "1"))
	s.first.Start("run", "--node-name", "n1", "--listen", ":7070", "--allow-host-path", s.prices,
		"--relay-token", s.anna.token("site", "add", "shop"))
	s.anna.AwaitSaying(`^shop +Connected .* Healthy `, "site", "ls")
	shop := s.anna.at("shop")
	shop.AwaitSaying(`^n1 `, "get", "nodes") // the link opens before the manager accepts logins
	shop.Ctl("volume", "import", "db", filepath.Dir(writeFile(t, "rows", "sold")))
	shop.Ctl("image", "import", artifacts.HelloTar)
	shop.Apply(fmt.Sprintf(tillWithPrices, s.prices), "--wait")
	shop.Apply(fmt.Sprintf(appendOnlyTarget, s.bucket.Credentials["accessKeyID"], s.bucket.Credentials["secretAccessKey"], s.bucket.URL))
	s.sells(s.first)
	return s
}

func (s replacedShop) box(name string) *harness.Node {
	n := s.Add(name)
	s.bucket.ServeOn(s.T, n.Host)
	return n
}

// replace boots a blank box, and makes it the successor. The relay may not have noticed yet that the old one is gone.
func (s replacedShop) replace(box *harness.Node, flags ...string) (progress string) {
	s.T.Helper()
	box.Start("run", "--relay-token", s.enrollment)
	var code []string
	s.Await(box.Name+" waits", func() bool {
		code = regexp.MustCompile(`(?m)^(\S+) +Waiting `).FindStringSubmatch(s.anna.Ctl("site", "ls"))
		return code != nil
	})
	args := []string{"site", "replace", "shop", code[1], "--from", s.bucket.URL, "--force"}
	r := s.anna.Try(append(args, flags...)...).Must()
	s.T.Log(r.Text())
	return r.Text()
}

// sells waits until head office reaches a box that runs the till with its rows, and has backed that up.
func (s replacedShop) sells(box *harness.Node) {
	s.T.Helper()
	shop := s.anna.at("shop")
	s.Await(box.Name+" runs a task", func() bool { return runsTasks(box) })
	s.anna.AwaitSaying(`^shop +Connected `, "site", "ls")
	shop.AwaitSaying(`^till .* 1/1 `, "get", "services")
	shop.AwaitSaying("sold", "volume", "export", "db")
	s.Await("the three parts have a backup", func() bool {
		return shop.Try("backup", "run", "offsite").OK() && len(harness.Items[v1.BackupSeries](box, "backupseries")) == 3
	})
}

// block keeps a box from the port of a HOST:PORT.
func (s replacedShop) block(box *harness.Node, address string) {
	_, port, _ := net.SplitHostPort(address)
	box.Run("", "nft", "add table ip closed; add chain ip closed out { type filter hook output priority 0; }; "+
		"add rule ip closed out tcp dport "+port+" reject").Must()
}

// isolate keeps a box from the relay and the bucket, so that it hears no notice.
func (s replacedShop) isolate(box *harness.Node) {
	s.block(box, s.address())
	s.block(box, s.bucket.Address)
}

func runsTasks(n *harness.Node) bool {
	tasks, err := n.Processes(testbed.Task)
	harness.Must(n.T, err)
	return len(tasks) > 0
}

func holdsDoor(n *harness.Node) (holds bool) {
	harness.Must(n.T, n.Do(func() error {
		all, err := net.InterfaceAddrs()
		holds = slices.ContainsFunc(all, func(a net.Addr) bool { return strings.HasPrefix(a.String(), doorAddress+"/") })
		return err
	}))
	return holds
}

func (s replacedShop) standsDown(box *harness.Node) {
	s.T.Helper()
	box.AwaitSaying("another machine has replaced this one", "get", "nodes")
	s.servesNothing(box)
	if r := box.Warren("check"); r.OK() || !strings.Contains(r.Text(), "has replaced this one") {
		s.T.Errorf("warren check on %s: %v", box.Name, r)
	}
}

// servesNothing waits until a box has stopped serving, and checks that it has kept its data.
func (s replacedShop) servesNothing(box *harness.Node) {
	s.T.Helper()
	s.Await(box.Name+" has no task and no floating address", func() bool { return !runsTasks(box) && !holdsDoor(box) })
	files, _ := filepath.Glob(box.DataDir + "/volumes/db-*/data/rows")
	if rows, err := os.ReadFile(strings.Join(files, "")); string(rows) != "sold" {
		s.T.Errorf("the rows on %s = %q, %v", box.Name, rows, err)
	}
}

// serveWebhook returns a URL at head office that the shop reaches, and what is posted to it.
func (s replacedShop) serveWebhook() (url string, posts *harness.Transcript) {
	posts = new(harness.Transcript)
	return "http://" + s.serveAtOffice(func(r *http.Request) { _, _ = io.Copy(posts, r.Body) }) + "/hook", posts
}

func (s replacedShop) serveAtOffice(record func(*http.Request)) (address string) {
	l := s.relay.Listen(s.relay.Address.Addr().String() + ":0")
	s.T.Cleanup(func() { _ = l.Close() })
	go func() {
		_ = http.Serve(l, http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { record(r) }))
	}()
	return l.Addr().String()
}

// countPosts makes the shop post every second, and returns a function that counts the posts of a box.
func (s replacedShop) countPosts() func(*harness.Node) int {
	var senders harness.Transcript
	address := s.serveAtOffice(func(r *http.Request) { _, _ = fmt.Fprintln(&senders, r.RemoteAddr) })
	s.anna.at("shop").Apply(fmt.Sprintf(deadMansSwitch, address))
	return func(box *harness.Node) int { return strings.Count(senders.String(), box.Address.Addr().String()+":") }
}

// TestReplacedBoxesStandDown replaces a box that learns of it from the relay, and then one that reaches only the bucket.
func TestReplacedBoxesStandDown(t *testing.T) {
	t.Parallel()
	s := newReplacedShop(t)
	first, second, third := s.first, s.box("second"), s.box("third")
	s.Await("the first box holds the door", func() bool { return holdsDoor(first) })
	shop, posts, journal := s.anna.at("shop"), s.countPosts(), filepath.Join(s.prices, "journal")
	s.Await("the first box posts", func() bool { return posts(first) > 0 })
	harness.Must(t, os.Mkdir(journal, 0o700)) // the boxes share their file system, and it stays empty
	shop.Apply(fmt.Sprintf(journalOnEachNode, journal), "--wait")
	shop.Ctl("backup", "run", "offsite")
	s.block(first, s.bucket.Address)
	s.replace(second)
	s.standsDown(first)
	before, since := posts(first), posts(second)
	s.sells(second)
	s.Await("the second box posts", func() bool { return posts(second) > since+3 })
	if more := posts(first) - before; more > 0 {
		t.Errorf("the first box has posted %d times after standing down", more)
	}
	shop.AwaitSaying("is not on this machine", "why", "service/journal")
	harness.Must(t, os.WriteFile(filepath.Join(journal, "restored"), nil, 0o600))
	shop.AwaitSaying(`^journal .* 1/1 `, "get", "services")
	s.Await("the second box holds the door", func() bool { return holdsDoor(second) })
	shop.prints(`allow-host-path.*machine`, "describe", "node/n1")

	harness.Must(t, second.Cut())
	second.KillWarren()
	s.replace(third)
	s.sells(third)
	second.Start("run")
	s.standsDown(second)

	t.Log("it stays down after a reboot, and offline")
	first.CutPower()
	harness.Must(t, first.Cut())
	first.Start("run")
	s.standsDown(first)

	t.Log("the help's ways out")
	first.Warren("stop").Must()
	first.Warren("recover", "--alone").Must()
	first.Start("run")
	first.AwaitSaying("sold", "volume", "export", "db")
	second.Warren("stop").Must()
	if r := second.Warren("reset", "--yes", "--yes-lose-volumes"); !r.OK() {
		t.Errorf("warren reset: %v", r)
	}
	s.sells(third)
}

// TestSurvivingManagerFollowsTheSuccessor loses the majority of a site with one of its two managers.
func TestSurvivingManagerFollowsTheSuccessor(t *testing.T) {
	t.Parallel()
	s := newReplacedShop(t)
	shop, survivor, successor := s.anna.at("shop"), s.box("survivor"), s.box("second")
	survivor.Start("join", s.first.APIAddress(), "--token", shop.token("token", "create", "--role", "manager"),
		"--node-name", "n2", "--listen", ":7070")
	s.first.AwaitNodes(v1.NodeReady, "n1", "n2")
	shop.AwaitSaying(`^warren .* 2/2 `, "get", "relays")
	s.sells(s.first)
	harness.Must(t, s.first.Cut())
	s.first.KillWarren()
	if progress := s.replace(successor); !strings.Contains(progress, "node n2 counts as alive") {
		t.Error("site replace does not name the survivor")
	}
	survivor.Await("n2 has left its store", func() bool { return strings.Contains(survivor.Log(), "recovered without this manager") })
	successor.AwaitNodes(v1.NodeReady, "n1", "n2")
	s.sells(successor)
	shop.AwaitSaying(`^warren .* 2/2 `, "get", "relays")

	t.Log("the old manager returns with its task, and reaches only the other managers")
	s.isolate(s.first)
	harness.Must(t, s.first.Heal())
	s.first.Start("run")
	s.Await("the old manager is a removed worker", func() bool { return strings.Contains(s.first.Log(), "role=worker") })
	s.servesNothing(s.first)
	successor.AwaitNodes(v1.NodeReady, "n1", "n2")
}
