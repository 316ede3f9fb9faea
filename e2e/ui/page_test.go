//go:build e2e

package ui

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
	"warren.io/warren/runtime/addons/gitops/git/gittest"
)

// shop is a cluster of three nodes with something of each kind, and an administrator at a desk.
type shop struct {
	*desk
	manager, till, store *harness.Node
	repo                 *gittest.Server
}

func web(greeting, update string) string {
	return object("Service", "web", fmt.Sprintf(`{%s, replicas: 6, ports: [{port: 80, targetPort: 8080}], readiness: {http: {port: 8080}},
  env: {GREETING: %s}, resources: {limits: {memory: 64Mi}}, update: {minHealthyTime: 100ms, %s}}`, image, greeting, update))
}

func newShop(t *testing.T) *shop {
	c := harness.New(t)
	s := &shop{manager: c.Add("office"), till: c.Add("till"), store: c.Add("store"), repo: gittest.Serve(t, nil)}
	dir := t.TempDir()
	if err := os.Rename(s.repo.Work, filepath.Join(dir, "shops")); err != nil {
		t.Fatal(err)
	}
	s.repo.Work = filepath.Join(dir, "shops")
	s.commit(1, "Add the price list")
	s.manager.StartManager("--allow-host-path", dir)
	s.manager.AwaitNodes(v1.NodeReady, "office")
	s.till.Join(s.manager)
	s.store.Join(s.manager)
	s.manager.AwaitNodes(v1.NodeReady, "office", "till", "store")
	for _, n := range []*harness.Node{s.manager, s.till, s.store} {
		n.ImportImage(s.manager)
	}
	s.manager.Apply(web("hello", "")+
		object("Volume", "orders", "{}")+
		object("Service", "db", "{"+image+", mounts: [{volume: orders, path: /data}], placement: {constraints: [node.name == store]}}")+
		object("Ingress", "shop", "{rules: [{host: shop.north.lan, service: web}], tls: [{issuer: Internal}]}")+
		object("Job", "migrate-7", "{"+image+`, args: [-lines, "3", -exit, "0"]}`)+
		object("CronJob", "report", `{schedule: "30 2 1 1 *", jobTemplate: {`+image+`, args: [-exit, "0"]}}`), "--wait")
	s.manager.Apply(object("GitSource", "shops", fmt.Sprintf("{url: %q, interval: 1h}", "file://"+s.repo.Work)))
	s.desk = newDesk(c.Add("laptop"))
	s.login(s.manager, "north", "anna", "admin")
	return s
}

func (s *shop) commit(version int, subject string) {
	s.repo.Commit(map[string]string{"prices.yaml": object("Service", "prices",
		fmt.Sprintf(`{%s, env: {LIST: "%d"}, readiness: {http: {port: 8080}}, placement: {constraints: [node.name == office]}}`, image, version))})
	s.repo.Git(s.repo.Work, "commit", "--amend", "--quiet", "-m", subject)
}

// TestPage opens the page once, and never loads it again while the cluster changes.
func TestPage(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	s.open(s.serve().URL)
	s.sees("h1", "^Nothing is wrong$")
	s.sees("header", "north Live anna admin")
	if address := s.eval("location.href"); address != "http://127.0.0.1:7080/" {
		t.Errorf("the address is %s, want the default port and no token", address)
	}
	s.showsEachKind()
	s.syncs()
	s.followsRollout()
	s.scalesAndRestarts()
	s.followsNodeLoss()
	s.drains()
	s.fitsPhonesAndKeyboards()
	s.checkNoReload()
	s.checkConsole()
}

func (s *shop) showsEachKind() {
	s.follow("/north/volumes", "Volumes")
	s.sees("#volumes", "orders store never")
	passphrase := filepath.Join(s.T.TempDir(), "passphrase")
	if err := os.WriteFile(passphrase, []byte("correct horse battery"), 0o600); err != nil {
		s.T.Fatal(err)
	}
	s.Ctl("volume", "backup", "orders", "-o", passphrase+".volume", "--passphrase-file", passphrase)
	s.sees("#volumes", `orders store \d+s ago`)
	s.screenshot("volumes")

	s.follow("/north/jobs", "Jobs")
	s.sees("#jobs", "migrate-7 Complete 1/1")
	s.sees("#cronjobs", `report 30 2 1 1 \*`)
	s.follow("/north/jobs/migrate-7", "migrate-7")
	s.holds("document.querySelectorAll('.logs div').length >= 3")

	s.follow("/north/ingresses", "Ingresses")
	s.sees("#ingresses", `shop Ready shop.north.lan web .*shop.north.lan: expires in \d+d`)
	s.sees("#certificates", "shop.north.lan Internal")
	s.screenshot("ingresses")
	s.follow("/north/ingresses/shop", "shop")
	s.sees("#routes", "shop.north.lan.* web 6/6")

	s.follow("/north/nodes", "Nodes")
	s.sees("#nodes", `office Ready manager .* \d tasks store Ready worker .* till Ready worker`)
	s.sees("#nodes", `(Disk: \S+ of \S+ \(\d+%\).*){3}`)
	s.sees("#tunnels", "office store direct .* office till direct")
	s.holds("document.querySelectorAll('.mesh line').length === 3 && document.querySelectorAll('#nodes .squares a').length === 8")
	s.screenshot("nodes")
}

func (s *shop) syncs() {
	s.follow("/north/sources", "Sources")
	s.sees("#gitsources", "shops [0-9a-f]{12} .*Add the price list")
	s.screenshot("sources")
	s.follow("/north/gitsources/shops", "shops")
	s.commit(2, "Raise the price of <b>milk</b>")
	s.click("[data-action=sync]")
	s.confirm("warrenctl --context north gitops sync shops --wait", "fetches file://")
	s.succeeds("commit [0-9a-f]{12} is healthy")
	s.sees("#commits", "applied .* Raise the price of <b>milk</b>")
	s.screenshot("source")
}

func (s *shop) followsRollout() {
	s.follow("/north/services", "Services")
	s.follow("/north/services/web", "web")
	s.sees("#rollout", "6 of 6 up to date and ready Revision 1 6/6 ready")
	s.sees("#usage", `Processor \S+ .*Memory [\d.]+Mi of 384Mi`)
	s.sees(".logs", `web-\d-\d`)
	s.click("#manifest summary")
	s.sees("#manifest", "kind: Service .* replicas: 6")
	s.press("/" + kb.Backspace + "WEB-2-" + kb.Enter)
	s.sees("#log-count", `^[1-9]\d* of \d+ lines$`)
	s.holds("document.querySelector('#usage .line').getAttribute('d').split('L').length > 6") // the plot grows

	s.manager.Apply(web("welcome", "strategy: Canary, steps: [{percent: 30}]"))
	s.sees("#rollout", `Paused Canary update to revision 2, step 1 of 1 \(30%\).* Revision 2 2/2 ready Revision 1 4/4 ready`)
	s.sees("#revisions", `Revision 2 current .* spec.env\[GREETING\] hello ?welcome Revision 1`)
	s.sees("#tasks", "Running 2 Canary")
	// The search outlasts new frames, and applies to the lines of new tasks.
	s.holds("document.querySelector('#log-search').value === 'WEB-2-'")
	s.holds("[...document.querySelectorAll('.logs div:not(.warning)')]" +
		".every((l) => l.hidden !== /web-2-/.test(l.textContent))")
	s.screenshot("service")
	s.click("[data-action=promote]")
	s.confirm("warrenctl --context north rollout promote service/web", "completes step 1 of 1")
	s.succeeds("completes step 1 of 1")
	s.sees("#rollout", "Complete .* 6 of 6 up to date and ready Revision 2 6/6 ready$")

	s.Ctl("label", "service/web", "team=shop")
	s.click(".title [data-action=undo]")
	s.sees("#action-effects", "replaces")
	s.sees("#action-notes", "newer changes stay.* metadata.labels")
	s.screenshot("undo")
	s.confirm("warrenctl --context north rollout undo service/web --wait", `returns to revision 1 spec.env\[GREETING\] welcome → hello replaces at most web-1-\d+, .* strategy Canary`)
	s.screenshot("running")
	s.succeeds("returns to revision 1")
	if got := s.Ctl("get", "service/web", "-o", "jsonpath={.spec.env}"); !strings.Contains(got, "hello") {
		s.T.Errorf("after the undo the environment is %s", got)
	}
}

func (s *shop) scalesAndRestarts() {
	s.click("[data-action=scale]")
	s.sees("#action-effects", "unchanged")
	s.press("2")
	s.sees("#action-effects", "spec.replicas 6 → 2 stops web-3-")
	s.manager.Ctl("scale", "service/web=4") // somebody else is quicker
	s.click("#action-confirm")
	s.sees("#runs", "changed since the preview; nothing was done .*exit code 1$")
	s.press(kb.Escape)
	s.sees("#runs", "^$")
	s.sees("#rollout", "4 of 4 ")
	s.click("[data-action=scale]")
	s.press("3")
	s.confirm("warrenctl --context north scale service/web=3", "spec.replicas 4 → 3")
	s.succeeds("service/web scaled to 3")
	s.sees("#rollout", "3 of 3 ")

	s.follow("/north/services", "Services")
	s.follow("/north/services/prices", "prices")
	s.click("[data-action=scale]")
	s.press("2")
	s.sees("#action-notes", "gitsource shops.* will revert this change")
	s.press(kb.Escape)
	s.click("[data-action=restart]")
	s.confirm("warrenctl --context north restart service/prices --wait", "replaces prices-1-2")
	s.succeeds("service/prices restarting")
	s.sees("#tasks", "prices-1-3 Running")
	if audit := s.Ctl("audit"); !regexp.MustCompile(`anna .*service/prices`).MatchString(audit) {
		s.T.Errorf("the audit log does not name the user:\n%s", audit)
	}
	if got := s.Ctl("get", "service/prices", "-o", "jsonpath={.spec.replicas}"); strings.TrimSpace(got) != "1" {
		s.T.Errorf("a preview that was cancelled has set replicas to %s", got)
	}
}

var ages = regexp.MustCompile(`\b\d+[smh]\b`)

// saysWhy waits until the first screen has the cause that warrenctl why prints.
func (d *desk) saysWhy(subject string) {
	d.T.Helper()
	d.Await("the page explains "+subject+" as why does", func() bool {
		cause, _, _ := strings.Cut(d.Ctl("why", subject), "\n")
		return ages.ReplaceAllString(d.text(fmt.Sprintf("#problems [data-key=%q] .cause", subject)), "") == ages.ReplaceAllString(cause, "")
	})
}

func (s *shop) followsNodeLoss() {
	s.follow("/north/", "Overview")
	s.sees("h1", "^Nothing is wrong$")
	s.screenshot("healthy")
	s.manager.Apply(object("Service", "search", "{"+image+", resources: {reservations: {memory: 900Gi}}}"))
	s.sees("#problems", "service/search has 0 of 1 .* memory")
	s.saysWhy("service/search")
	s.manager.Ctl("delete", "service/search")

	if err := s.store.Cut(); err != nil {
		s.T.Fatal(err)
	}
	s.sees("#problems", "^node/store is down: .* It affects volume/orders service/db")
	s.saysWhy("node/store")
	s.sees("h1", "^1 problem$")
	s.screenshot("overview")
	s.prefer("dark")
	s.screenshot("overview-dark")
	s.follow("/north/nodes", "Nodes")
	s.sees("#tunnels", "office store silent .* store till silent")
	s.screenshot("nodes-dark")
	s.follow("/north/nodes/store", "store")
	s.click("[data-action=drain]")
	s.sees("#action-notes", "node/store is Down: its tasks may still run")
	s.press(kb.Escape)
	s.prefer("light")

	s.follow("/north/", "Overview")
	if err := s.store.Heal(); err != nil {
		s.T.Fatal(err)
	}
	s.sees("h1", "^Nothing is wrong$")
}

func (s *shop) drains() {
	s.follow("/north/nodes/store", "store")
	s.click("[data-action=drain]")
	s.sees("#action-effects", `cannot move db-1-\d+ \(first run: warrenctl volume move orders --to NODE\)`)
	s.press(kb.Escape)
	s.sees("#usage", "Memory")
	s.screenshot("node")
	s.follow("/north/nodes", "Nodes")
	s.follow("/north/nodes/till", "till")
	s.click("[data-action=drain]")
	s.confirm("warrenctl --context north node drain till", "spec.drain - → Gentle")
	s.succeeds("node/till drained")
	s.sees("#tasks", "No tasks")
	s.sees("#why", "nothing runs there")
	s.click("[data-action=uncordon]")
	s.confirm("warrenctl --context north node uncordon till", "spec.drain Gentle → -")
	s.succeeds("node/till uncordoned")
	s.sees(".title", "Healthy")
}

func (s *shop) fitsPhonesAndKeyboards() {
	s.press("gs")
	s.sees("#services", "No project db .* web .* git.shops prices ")
	s.press("/" + kb.Backspace + "pri") // unlike a keyboard, chromedp types the slash although the page has taken the key
	s.holds("document.querySelectorAll('#services tbody tr:not(.group)').length === 1 && location.search === '?q=pri' && document.activeElement.name === 'q'")
	s.press(kb.Enter + "j" + kb.Enter)
	s.sees("h1", "Services / prices")
	s.eval("history.back()")
	s.holds("document.querySelector('input[name=q]')?.value === 'pri'")

	background := "getComputedStyle(document.body).backgroundColor"
	light := s.eval(background)
	s.press("t")
	s.holds(fmt.Sprintf("%s !== %q", background, light))
	s.press("t")
	s.holds(fmt.Sprintf("%s === %q", background, light))

	s.do(chromedp.EmulateViewport(375, 720))
	for _, page := range [][2]string{{"", "Overview"}, {"services/web", "web"}, {"nodes", "Nodes"}, {"sources", "Sources"}, {"events", "Events"}} {
		s.follow("/north/"+page[0], page[1])
		if width := s.eval("document.documentElement.scrollWidth"); width != "375" {
			s.T.Errorf("%s is %s pixels wide on a phone", page[1], width)
		}
		s.screenshot("phone-" + strings.ToLower(page[1]))
	}
}
