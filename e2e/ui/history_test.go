//go:build e2e

package ui

import (
	"encoding/json"
	"strings"
	"syscall"
	"testing"

	"github.com/chromedp/chromedp"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
	"warren.io/warren/runtime/explain/usage"
)

func TestHistory(t *testing.T) {
	t.Parallel()
	c := harness.New(t)
	m, w := c.Add("office"), c.Add("till")
	m.StartCluster()
	w.Join(m)
	m.AwaitNodes(v1.NodeReady, "office", "till")
	w.ImportImage(m)
	// A later invitation would replace the tasks.
	m.Apply(object("Project", "shop", "{grants: {images: [warren.io/hello]}}"))
	token := m.Ctl("token", "create", "--role", "viewer", "--project", "shop", "--user", "sam")
	service := func(name, spec string) string {
		return object("Service", name, "{"+image+", placement: {constraints: [node.name == till]}, "+spec+"}")
	}
	shop := func(eats string) string {
		return object("Volume", "shop-data", "{}") + service("shop-web", "args: [-eat, "+eats+"], resources: {limits: {memory: 64Mi}}, "+
			"mounts: [{volume: shop-data, path: /data}], update: {minHealthyTime: 100ms}")
	}
	m.Apply(shop("40Mi"), "--set", "shop", "--wait")
	m.Apply(service("cache", "args: [-eat, 100Mi], resources: {limits: {memory: 32Mi}}"), "--set", "blog")
	const peak = `service/shop-web +·+[▁-█]+ +\S+ +·+[▁-█]+ +4\d(\.\d)?Mi +64Mi `
	m.AwaitSaying(peak, "top", "--since", "1h")

	m.Apply(shop("1Mi"), "--set", "shop", "--wait")
	var pid int
	m.Await("the new task runs", func() bool {
		var list struct{ Items []v1.Task }
		_ = json.Unmarshal([]byte(m.Ctl("get", "tasks", "--project", "shop", "-o", "json")), &list)
		for _, task := range list.Items {
			pid = task.Status.PID
		}
		return len(list.Items) == 1 && pid != 0
	})
	if err := syscall.Kill(pid, syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	m.AwaitSaying(peak+`.* 1 +2 deployments, the last \d+s ago: revision 2\n`, "top", "service/shop-web", "--since", "24h")
	m.AwaitSaying(`node/till .*OOM kills, the last \d+s ago: service/cache(?s).*history of node till begins \d+s ago`,
		"top", "nodes", "--since", "1h")
	m.AwaitSaying(`reaches its memory limit of 32Mi within a minute of each start(?s).*"memory": "64Mi"`, "why", "service/cache")
	var doc struct{ Items []usage.Series }
	out := m.Ctl("top", "--project", "shop", "--since", "10m", "-o", "json")
	if err := json.Unmarshal([]byte(out), &doc); err != nil || len(doc.Items) != 1 || len(doc.Items[0].Points) == 0 || len(doc.Items[0].Marks) != 3 {
		t.Errorf("the project has %s (%v)", out, err)
	}

	d := newDesk(c.Add("laptop"))
	d.Env = append(d.Env, "WARREN_SERVER=")
	d.Ctl("login", m.APIAddress(), "--token", strings.TrimSpace(token), "--context", "north")
	for _, of := range []string{"tasks", "nodes"} {
		if out := d.Ctl("top", of, "--since", "1h", "-o", "json"); !strings.Contains(out, "shop-web") || strings.Contains(out, "cache") {
			t.Errorf("a limited user sees %s", out)
		}
	}
	d.open(d.serve().URL)
	d.follow("/north/services", "Services")
	d.follow("/north/services/shop-web", "shop-web")
	d.click(`#usage a[href$="range=24h"]`)
	d.sees("#usage [aria-current]", "24h")
	d.sees("#usage", `Memory [\d.]+Mi of 64Mi 64Mi .*Disk .*2 deployments, the last \d+s ago: revision 2 restart \d+s ago .*history of node till begins`)
	d.holds("['deployment', 'restart'].every((kind) => document.querySelector('#usage svg .' + kind))")
	d.screenshot("history")
	d.do(chromedp.EmulateViewport(375, 720))
	d.holds("document.documentElement.scrollWidth <= 375")
	d.screenshot("history-phone")
	d.follow("/north/nodes", "Nodes")
	d.follow("/north/nodes/till", "till")
	if d.sees("#usage", "Disk .*restart .* ago: service/shop-web"); strings.Contains(d.eval("document.documentElement.outerHTML"), "cache") {
		t.Errorf("the page of the node has another project's service: %s", d.text("#usage"))
	}
	d.checkConsole()

	// The name passes to the project, but the past does not.
	m.Ctl("delete", "service", "cache", "--wait")
	m.Apply(service("cache", "replicas: 1"), "--set", "shop", "--wait")
	if out := d.AwaitSaying("service/cache +·+[▁-█]", "top", "--since", "1h"); strings.Contains(out, "OOM") {
		t.Error("a limited user sees the past of another project's service")
	}
	m.AwaitSaying(`service/cache \(deleted\) .*OOM kills`, "top", "--since", "1h")

	// A new warren knows nothing of before, and takes the tasks that it finds for neither restarts nor deployments.
	w.KillWarren()
	w.Start("run")
	m.AwaitSaying(`service/shop-web +·+[▁-█]+ .* 64Mi +\S+ +0 +-\n`, "top", "service/shop-web", "--since", "1h")
}
