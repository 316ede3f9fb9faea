//go:build e2e

package ui

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"warren.io/warren/e2e/harness"
	"warren.io/warren/e2e/idp"
	"warren.io/warren/e2e/testbed"
)

// headOffice has a relay, its administrator, and a cluster that publishes the page for the relay's sites.
type headOffice struct {
	*harness.Cluster
	relay, anna, manager *harness.Node
}

func newHeadOffice(t *testing.T) headOffice {
	c := harness.New(t)
	o := headOffice{c, c.Add("relay"), c.Add("anna"), c.Add("hq")}
	o.relay.Start("relay", "--advertise", o.relay.APIAddress(), "--data-dir", o.relay.DataDir)
	o.manager.StartCluster()
	var token []byte
	c.Await("the relay has written a token", func() bool {
		token, _ = os.ReadFile(filepath.Join(o.relay.DataDir, "admin.token"))
		return len(token) > 0
	})
	o.anna.Env = append(o.anna.Env, "HOME="+t.TempDir(), "WARREN_SERVER=")
	o.anna.Ctl("site", "login", string(token), "--user", "anna")
	o.anna.Ctl("login", o.manager.APIAddress(), "--token", o.manager.Ctl("token", "create", "--role", "admin", "--user", "anna"))
	return o
}

func (o headOffice) startSite(n *harness.Node, flags ...string) {
	o.T.Helper()
	n.StartManager(append(flags, "--relay-token", strings.TrimSpace(o.anna.Ctl("site", "add", n.Name)))...)
	o.awaitSite(n)
}

func (o headOffice) awaitSite(n *harness.Node) {
	o.T.Helper()
	o.anna.AwaitCtl("--context", n.Name, "whoami")
}

// awaitStreams waits until the page has a number of connections to sites.
func (o headOffice) awaitStreams(want int) {
	o.T.Helper()
	o.Await(fmt.Sprint(want, " connections to the relay"), func() bool {
		out := o.manager.Run("", "ss", "-Htn", "state", "established", "dst", o.relay.APIAddress()).Out
		return strings.Count(out, "\n") == want
	})
}

// TestPublishedSites has Sam come by single sign-on, and Bob with a link. The site south runs the last release.
func TestPublishedSites(t *testing.T) {
	t.Parallel()
	o := newHeadOffice(t)
	anna, north, south := o.anna, o.Add("north"), o.Add("south")
	south.BinDir = harness.LastRelease(t)
	flags, mounts := hostPrograms()
	o.startSite(north, flags...)
	o.startSite(south)
	north.ImportImage(north)
	north.Apply(object("Service", "web", "{"+image+", "+withPath+", mounts: ["+mounts+"]}"), "--wait")
	startProvider(north, o.Add("idp")).Set(idp.Settings{
		Accounts: map[string]idp.Account{"sam": {Email: "sam@example.com", Groups: []string{"shop"}}},
		Browser:  "sam", Redirects: []string{pageURL + "/-/callback"},
	})
	north.Ctl("cluster", "set", "sso-group=shop=operator")
	publish(anna, "--sites")
	scale := func(d *desk, user string, replicas int) {
		t.Helper()
		d.open(pageURL + "/north/services/web")
		d.click("[data-action=scale]")
		d.press(fmt.Sprint(replicas))
		d.confirm(fmt.Sprint("warrenctl --context site:north scale service/web=", replicas), "spec.replicas")
		d.succeeds("scaled to")
		if audit := north.Ctl("audit"); !regexp.MustCompile(user + ` \(operator\) via .*service/web`).MatchString(audit) {
			t.Errorf("the audit log does not name %s:\n%s", user, audit)
		}
		d.open(pageURL + "/north/services")
		d.sees("header", "Live "+user+" operator")
	}

	t.Log("a link works once, without single sign-on, and only for this relay")
	bob, sam := newVisitor(o.Add("bob"), o.manager), newVisitor(o.Add("sam"), o.manager)
	for _, wrong := range [][]string{{"http://" + pageHost}, {pageURL + "/north"}, {""}, {pageHost, "--admin"}} {
		if r := anna.Try(append([]string{"site", "invite", "bob", "--page"}, wrong...)...); !strings.Contains(r.Stderr, "--page") {
			t.Errorf("--page %q: %s %v", wrong, r.Stderr, r.Err)
		}
	}
	link := strings.TrimSpace(anna.Ctl("site", "invite", "bob", "--page", pageURL))
	secret := strings.Split(strings.TrimSpace(anna.Ctl("site", "invite", "carl")), "~")[1]
	if strings.Contains(link, secret) {
		t.Error("the link has the secret of the fleet")
	}
	bob.open(link)
	bob.click("#login-link")
	bob.sees("#fleet", "No sites")
	for refused, want := range map[string]string{
		link: "was used",
		regexp.MustCompile(`\.\w{26}\.`).ReplaceAllString(link, "."+strings.Repeat("a", 26)+"."): "for another relay",
		pageURL + "/#login=" + strings.TrimSpace(anna.Ctl("site", "invite", "carl")):             "not made by",
	} {
		sam.open(refused)
		sam.click("#login-link")
		sam.sees("#login-notice", want)
	}
	anna.Ctl("site", "grant", "bob", "operator", "north")
	bob.sees("#fleet tbody", `^north Healthy Yes Connected \S+ \d+s ago$`)
	scale(bob, "bob", 2)

	t.Log("single sign-on, and one watch for both operators, also after an outage of the site")
	anna.Ctl("site", "invite", "--sso", "north")
	sam.open(pageURL)
	sam.click("#login-signon")
	sam.sees("#fleet tbody", `^north Healthy Yes Connected \S+ \d+s ago$`)
	sam.screenshot("published-sites")
	scale(sam, `sam-at-example.com-\w+`, 3)
	o.awaitStreams(3)
	north.KillWarren()
	sam.sees("main .notice", "not connected to the relay")
	north.StartManager(flags...)
	sam.sees("header", "Live .* operator")
	bob.sees("header", "Live bob operator")
	o.awaitStreams(3)
	sam.open(pageURL + "/south/nodes")
	sam.sees("main .notice", "no site south")

	t.Log("the tokens outlast the server, and an authority once an administrator has vouched for the next")
	anna.Ctl("delete", "ingress", "ui-sites")
	o.awaitStreams(0)
	go func() { north.Try("cluster", "rotate-ca") }() // it waits for the users
	north.AwaitCtl("cluster", "rotate-ca", "--finish")
	publish(anna, "--sites")
	sam.open(pageURL + "/north/services")
	sam.sees("main .notice", "Cannot reach the cluster")
	anna.Ctl("config", "delete-context", "site:north")
	o.awaitSite(north)
	anna.Ctl("site", "grant", "bob", "viewer", "south")
	sam.sees("main", "web .*3/3")

	t.Log("each site has its own role")
	bob.open(pageURL + "/south/nodes")
	bob.sees("body", "Live bob viewer.* south ")

	t.Log("a revocation takes away a site, and then the page")
	anna.Ctl("site", "revoke", "bob", "south")
	bob.sees("main .notice", "no site south")
	bob.holds(`!document.querySelector('main table')`)
	bob.open(pageURL + "/north/services/web")
	bob.click("[data-shell]")
	bob.openShell()
	hasShell := func() bool {
		all, err := north.Processes()
		return err != nil || slices.ContainsFunc(all, func(p testbed.Process) bool { return slices.Equal(p.Args, []string{"sh"}) })
	}
	o.Await("the shell runs", hasShell)
	anna.Ctl("site", "revoke", "bob", "all")
	bob.sees("#login-notice", "session has ended")
	o.Await("the shell has ended", func() bool { return !hasShell() })
	north.Ctl("scale", "service/web=1")
	sam.sees("main", "web .*1/1")

	t.Log("a logout revokes the key at the relay and at the sites")
	bob.open(strings.TrimSpace(anna.Ctl("site", "invite", "bob", "--page", pageHost)))
	bob.click("#login-link")
	bob.sees("#fleet", "No sites")
	anna.Ctl("site", "grant", "bob", "viewer", "north")
	for _, d := range []*desk{bob, sam} {
		token := d.eval("localStorage.getItem('token')")
		if status := d.statusWith(token); status == "401" || len(token) > 100 {
			t.Errorf("%s has a token of %d bytes, which gets the status %s", d.Name, len(token), status)
		}
		d.click("[data-logout]")
		d.sees("#login-notice", "You have logged out")
		if status := d.statusWith(token); status != "401" {
			t.Errorf("a copy of the token of %s gets the status %s", d.Name, status)
		}
		d.checkConsole()
	}
	if users := north.Ctl("get", "users", "-o", "yaml"); strings.Contains(users, "bob") || strings.Contains(users, "sessions") {
		t.Errorf("the site still has a key of a browser:\n%s", users)
	}
}
