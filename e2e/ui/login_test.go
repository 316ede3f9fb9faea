//go:build e2e

package ui

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"

	"warren.io/warren/e2e/harness"
	"warren.io/warren/e2e/idp"
	"warren.io/warren/e2e/testbed"
)

// statusWith returns the answer of the page to a token.
func (d *desk) statusWith(token string) string {
	return d.eval(fmt.Sprintf("fetch('/-/page', {headers: {Authorization: 'Bearer %s'}}).then((r) => r.status)", token))
}

func TestLoginWithLink(t *testing.T) {
	t.Parallel()
	c := harness.New(t)
	m := c.Add("m")
	m.StartCluster()
	m.ImportImage(m)
	m.Ctl("image", "tag", "warren.io/hello:1", "shop/web:1")
	m.Apply(object("Service", "shop-web", "{image: shop/web:1}"), "--set", "shop", "--wait")
	m.Apply(object("Service", "till-db", "{"+image+"}"), "--set", "till")
	m.Ctl("annotate", "service/shop-web", "warren.io/confines=shop") // which parts it from till-db
	m.AwaitSaying("no published page.*\ntry: warrenctl ui --publish", "token", "create", "--link", "--user", "anna", "--role", "viewer")
	publish(m)
	m.AwaitSaying("needs --user", "token", "create", "--link", "--role", "viewer")
	d, phone := newVisitor(c.Add("laptop"), m), newVisitor(c.Add("phone"), m)
	d.open(pageURL + "/cluster/services")
	d.sees("body", "^Log in to Warren Ask an admin for a link.$")

	t.Log("a login ends the drafts of whoever was logged in before")
	d.enter(m, "bob", "--role", "operator", "--project", "shop")
	d.click(`[data-deploy=""]`)
	d.fill("#deploy-text", "services: {db: {environment: {PASSWORD: of-bob}}}")
	d.holds("JSON.stringify(localStorage).includes('of-bob')")
	d.enter(m, "anna", "--role", "operator", "--project", "shop")
	d.holds("!JSON.stringify(localStorage).includes('of-bob')")

	d.follow("/cluster/services/shop-web", "shop-web")
	d.sees(".logs", "listening")
	d.click("[data-action=scale]")
	d.press("2")
	d.confirm("warrenctl scale service/shop-web=2", "spec.replicas 1 → 2")
	d.succeeds("scaled to 2")
	m.AwaitSaying(`anna \(project-operator\) .*service/shop-web`, "audit")
	d.follow("/cluster/services", "Services")
	if text := d.text("main"); !strings.Contains(text, "shop-web") || strings.Contains(text, "till") {
		t.Errorf("Anna's services: %s", text)
	}

	t.Log("the page outlasts restarts and a new authority, which does not wait for browsers")
	m.Ctl("cluster", "rotate-ca")
	m.Apply(object("Service", "shop-new", "{image: shop/web:1}"), "--set", "shop")
	d.sees("#app", "Live .*shop-new")

	t.Log("a link works once, and another ends none of Anna's logins")
	phone.do(chromedp.EmulateViewport(390, 700))
	link := phone.enter(m, "anna")
	phone.open(link)
	phone.sees("#login", "logs in one browser")
	phone.screenshot("login-link")
	phone.click("#login-link")
	phone.sees("#login-notice", "used")
	d.login(m, "lab", "anna", "operator")
	m.AwaitSaying("a link cannot change that", "token", "create", "--link", "--user", "anna", "--role", "admin")
	phone.enter(m, "anna")
	phone.holds("document.documentElement.scrollWidth <= innerWidth")
	phone.screenshot("login-phone")
	d.Ctl("whoami")

	t.Log("pages follow a change of the projects")
	m.Ctl("user", "set-role", "anna", "viewer", "--project", "till")
	d.sees("#app", `anna project-viewer .*till-db`)
	if text := d.text("main"); strings.Contains(text, "shop") {
		t.Errorf("Anna still sees: %s", text)
	}
	d.checkNoReload()

	t.Log("the logout revokes that browser's key")
	token := d.eval("localStorage.getItem('token')")
	d.click("[data-logout]")
	d.sees("body", "^Log in to Warren You have logged out. Ask an admin for a link.$")
	if got := d.statusWith(token); got != "401" {
		t.Errorf("a copy of the token gets the status %s", got)
	}
	m.AwaitSaying(`anna \(project-viewer\) .*asked to log out`, "audit")
	phone.follow("/cluster/services/till-db", "till-db")
	phone.sees(".logs", "listening")
	m.Ctl("user", "rm", "anna")
	phone.sees("body", "^Log in to Warren Your session has ended. Ask an admin for a link.$")

	t.Log("keys end with the page, and do not come back with it")
	d.enter(m, "bob")
	token = d.eval("localStorage.getItem('token')")
	unused := strings.TrimSpace(m.Ctl("token", "create", "--link", "--user", "bob"))
	m.Ctl("delete", "ingress", "ui")
	publish(m)
	d.open(pageURL + "/cluster/services")
	d.sees("body", "^Log in to Warren")
	if got := d.statusWith(token); got != "401" {
		t.Errorf("a token from before gets the status %s", got)
	}
	d.open(unused)
	d.click("#login-link")
	d.sees("#login-notice", "it was revoked")
	d.checkConsole()
	phone.checkConsole()

	t.Log("the host of a page for sites stays closed until an admin frees it")
	m.Apply(object("Ingress", "sites", "{rules: [{host: sites.test, ui: {relay: warrensso1.none}}], tls: [{issuer: Internal}]}"))
	m.Ctl("delete", "ingress", "sites")
	m.Apply(object("Ingress", "shop", "{rules: [{host: shop.test, service: shop-web, port: 80}]}"))
	move := []string{"patch", "ingress/shop", "-p", `{"spec":{"rules":[{"host":"sites.test","service":"shop-web","port":80}]}}`}
	m.AwaitSaying("warrenctl annotate cluster warren --overwrite warren.io/closed-hosts=", move...)
	m.Ctl("annotate", "cluster", "warren", "--overwrite", "warren.io/closed-hosts=")
	m.Ctl(move...)
}

func TestLoginWithoutMajority(t *testing.T) {
	t.Parallel()
	c := harness.New(t)
	first, second := c.Add("first"), c.Add("second")
	first.StartCluster()
	second.JoinAs("manager", first, "--listen", second.APIAddress())
	first.AwaitSaying("follower", "cluster", "status")
	publish(first)
	d, other := newVisitor(c.Add("laptop"), first), newVisitor(c.Add("other"), second)
	d.enter(first, "anna", "--role", "viewer")
	other.open(pageURL)
	other.eval("localStorage.setItem('token', '" + d.eval("localStorage.getItem('token')") + "')")
	other.open(pageURL + "/cluster/nodes")
	other.sees("header", "Live anna")

	if err := second.Pause(testbed.Warren); err != nil {
		t.Fatal(err)
	}
	d.sees("main .notice", "^Stale")
	d.open(pageURL + "/cluster/nodes")
	d.sees("#app", "Stale anna .*second")
	d.click("[data-logout]")
	d.sees("#login-notice", "the cluster has not recorded that")
	if err := second.Resume(); err != nil {
		t.Fatal(err)
	}
	first.AwaitCtl("label", "node/first", "back=yes")
	d.click("#login-retry")
	d.sees("#login-notice", "^You have logged out.$")
	other.sees("#login-notice", "^Your session has ended.$")
}

// startProvider runs oidc-provider on a machine, and gives it to a cluster.
func startProvider(m, on *harness.Node) *idp.Provider {
	t := m.T
	ip, key, ca := on.Address.Addr().String(), filepath.Join(t.TempDir(), "key"), filepath.Join(t.TempDir(), "ca")
	harness.Local(t, "openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes",
		"-subj", "/CN=idp", "-addext", "subjectAltName=IP:"+ip, "-keyout", key, "-out", ca).Must()
	p := idp.Start(t, on.Program(idp.Script(t), "serve", ip, ca, key))
	pem, _ := os.ReadFile(ca) // the provider has read it
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(pem)
	p.Client = &http.Client{Transport: &http.Transport{DialContext: on.Dial, TLSClientConfig: &tls.Config{RootCAs: roots}}}
	quoted, _ := json.Marshal(string(pem))
	m.Apply(object("Cluster", "warren", fmt.Sprintf("{singleSignOn: {issuer: %q, clientID: warren, scopes: [groups], ca: %s}}", p.Issuer, quoted)))
	return p
}

func TestLoginWithSingleSignOn(t *testing.T) {
	t.Parallel()
	c := harness.New(t)
	m := c.Add("m")
	m.StartCluster()
	provider := startProvider(m, c.Add("idp"))
	comesAs := func(account string) {
		provider.Set(idp.Settings{Browser: account, Redirects: []string{pageURL + "/-/callback"}, Accounts: map[string]idp.Account{
			"ida": {Email: "ida@example.com", Groups: []string{"it"}}, "guest": {Email: "guest@example.com", Groups: []string{"canteen"}},
		}})
	}
	m.Ctl("cluster", "set", "sso-group=it=operator")
	publish(m)
	d, phone := newVisitor(c.Add("laptop"), m), newVisitor(c.Add("phone"), m)
	signOn := func(d *desk) {
		d.open(pageURL + "/cluster/nodes/m")
		d.click("#login-signon")
	}
	comesAs("nobody")
	signOn(d)
	d.sees("#login-notice", "access_denied")
	d.screenshot("login")

	comesAs("ida")
	signOn(d)
	d.sees("#app", `Live ida-at-example.com-\w{8} operator Log out .*Nodes / m `)
	d.click("[data-action=drain]")
	d.confirm("warrenctl node drain m", ".")
	d.succeeds(".")
	m.AwaitSaying(`ida-at-example.com-\w+ \(operator\) .*node/m`, "audit")

	t.Log("only the tab that has begun a login can finish it, and only with the cluster's provider")
	begin := "fetch('/-/signon', {method: 'POST'}).then((r) => r.json())"
	phone.open(pageURL)
	phone.open(phone.eval(begin + ".then((a) => a.url)"))
	phone.sees("#login-notice", "begun in this tab")
	finish := begin + ".then(({pending}) => fetch('/-/login', {method: 'POST', body: JSON.stringify({pending, query: %s})})).then((r) => r.text())"
	for query, want := range map[string]string{"'code=x&state=y'": "not begun", "'code=x&iss=https://other.test&state=' + pending.state": "another provider"} {
		if got := phone.eval(fmt.Sprintf(finish, query)); !strings.Contains(got, want) {
			t.Errorf("the answer %s: %s", query, got)
		}
	}

	t.Log("each browser has its own session")
	phone.do(chromedp.EmulateViewport(390, 700))
	signOn(phone)
	phone.sees("header", "Live ida-")
	phone.holds("document.documentElement.scrollWidth <= innerWidth")
	phone.screenshot("login-signon-phone")
	d.click("[data-logout]")
	d.sees("#login-notice", "^You have logged out.$")
	m.Ctl("node", "uncordon", "m")
	phone.sees(".title", "Drain")
	m.Ctl("cluster", "set", "sso-session=10s")
	phone.sees("#login-notice", "^Your session has ended.$")
	d.checkConsole()
	phone.checkConsole()
}
