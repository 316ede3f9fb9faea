//go:build e2e

package ui

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
	"warren.io/warren/e2e/testbed"
	"warren.io/warren/runtime/addons/gitops/git/gittest"
)

// TestSites has two clusters, one of them of the last release, and takes away in turn a manager, a majority and the page's own server.
func TestSites(t *testing.T) {
	t.Parallel()
	c := harness.New(t)
	north, second, south, worker := c.Add("north"), c.Add("second"), c.Add("south"), c.Add("worker")
	south.BinDir = harness.LastRelease(t)
	repo := gittest.Serve(t, nil)
	commit := repo.Commit(map[string]string{"notes.yaml": object("Config", "notes", "{data: {a: b}}")})
	north.StartManager("--allow-host-path", repo.Work)
	south.StartManager()
	north.AwaitNodes(v1.NodeReady, "north")
	south.AwaitNodes(v1.NodeReady, "south")
	south.ImportImage(south)
	worker.Join(north)
	north.Apply(object("GitSource", "shops", "{url: 'file://"+repo.Work+"'}"))
	south.Apply(object("Service", "web", "{"+image+"}"), "--wait")
	north.AwaitNodes(v1.NodeReady, "north", "worker")
	d := newDesk(c.Add("laptop"))
	d.login(north, "north", "anna", "operator")
	d.login(south, "south", "anna", "operator")

	// The browser that warrenctl opens gets a code, not the token.
	opened := filepath.Join(t.TempDir(), "opened")
	if err := os.WriteFile(opened+".sh", []byte(`cut -d ' ' -f 1,6 /proc/$$/stat >`+opened+`.session; echo "$1" >`+opened), 0o600); err != nil {
		t.Fatal(err)
	}
	d.Env = append(d.Env, "BROWSER=sh "+opened+".sh")
	ui := d.serve("--port", "7181")
	var address []byte
	d.Await("the browser is opened", func() bool { address, _ = os.ReadFile(opened); return strings.HasSuffix(string(address), "\n") })
	if strings.Contains(string(address), ui.Token) {
		t.Errorf("the arguments of the browser have the token: %s", address)
	}
	ids, _ := os.ReadFile(opened + ".session")
	if process, session, _ := strings.Cut(strings.TrimSpace(string(ids)), " "); session == "" || process != session {
		t.Errorf("the browser has no session of its own, so Ctrl-C would end it: %q", ids)
	}
	d.open(strings.TrimSpace(string(address)))
	d.sees("[data-key=north]", "^north Healthy yes "+commit[:12]+" .* 2/2 0 operator$")
	d.sees("[data-key=south]", "^south Healthy yes 1/1 1 operator$")

	d.follow("/south/", "south")
	d.follow("/south/services/web", "web")
	d.Ctl("config", "use-context", "north") // which must not redirect the page
	d.click("[data-action=scale]")
	d.press("2")
	d.confirm("warrenctl --context south scale service/web=2", "spec.replicas 1 → 2")
	d.succeeds("scaled to 2")
	d.sees("#rollout", "2 of 2 ")
	d.sees("#usage", "Memory")

	south.KillWarren()
	d.sees("main .notice", `^Stale: this is the state of \d+s ago`)
	d.sees("#tasks", "web-2-")
	d.sees(".title", "^Services / web$") // without its health
	d.holds("!document.querySelector('[data-action]')")
	d.screenshot("stale")
	d.follow("/", "Sites")
	d.sees("[data-key=south]", "^south Unknown no; seen ")
	d.sees("h1", "^Problems at 1 of 2 sites$")
	d.screenshot("sites")
	south.StartManager()
	d.sees("h1", "^Nothing is wrong$")

	// Without a majority the manager ends the watch, but still answers.
	d.follow("/north/", "north")
	second.JoinAs("manager", north, "--listen", second.APIAddress(), "--allow-host-path", repo.Work)
	d.sees("#nodes", "second Ready manager")
	d.Await("both managers vote", func() bool { return strings.Count(north.Ctl("cluster", "status"), "follower") == 1 })
	if err := second.Pause(testbed.Warren); err != nil {
		t.Fatal(err)
	}
	d.sees("main", "^Stale: .* Health unknown")
	if err := second.Resume(); err != nil {
		t.Fatal(err)
	}
	d.sees("h1", "^Nothing is wrong$")

	// An open tab recovers when the address of the next run is opened in another.
	if err := ui.Stop(); err != nil {
		t.Fatal(err)
	}
	d.sees("#offline", "^Stale: .* warrenctl ui does not answer")
	d.sees("h1", "^$")
	next := d.serve("--port", "7181", "--no-browser")
	d.sees("#offline", "^Stale: .* another run")
	d.eval("localStorage.setItem('token', '" + next.Token + "')")
	d.sees("#offline", "^$")
	d.checkNoReload()
	if again, _ := os.ReadFile(opened); string(again) != string(address) {
		t.Error("--no-browser has opened one")
	}
	d.checkConsole()

	onWorker := newDesk(worker)
	onWorker.open(onWorker.serve().URL)
	onWorker.sees("main", "^Node worker is a worker, .* Health unknown")
}

// TestManagerThatIsCutOff parts the manager of the page from the other two, but not from the laptop.
func TestManagerThatIsCutOff(t *testing.T) {
	t.Parallel()
	c := harness.New(t)
	first, others := c.Add("first"), []*harness.Node{c.Add("second"), c.Add("third")}
	first.StartCluster()
	for _, m := range others {
		m.JoinAs("manager", first, "--listen", m.APIAddress())
	}
	first.Await("all managers vote", func() bool { return strings.Count(first.Try("cluster", "status").Out, "follower") == 2 })
	d := newDesk(c.Add("laptop"))
	d.login(first, "north", "anna", "operator")
	d.open(d.serve("--no-browser").URL)
	d.sees("h1", "^Nothing is wrong$")
	for _, m := range others {
		first.Run("", "ip", "route", "add", "blackhole", m.Address.Addr().String()).Must()
	}
	d.sees("#problems", "node/first is down")
	others[0].Ctl("node", "cordon", "first")
	d.follow("/north/nodes/first", "first")
	d.click("[data-action=uncordon]")
	d.confirm("warrenctl --context north node uncordon first", "spec.unschedulable")
	d.succeeds("node/first uncordoned")
}
