//go:build e2e

package ui

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"testing"

	"warren.io/warren/e2e/browser"
	"warren.io/warren/e2e/harness"
)

const (
	markup   = `<img src=/x onerror=globalThis.ran=1><script>globalThis.ran=1</script><b id=injected>bold</b>`
	password = "hunter2-of-the-till"
)

func TestPageGuards(t *testing.T) {
	t.Parallel()
	c := harness.New(t)
	m := c.Add("m")
	m.StartCluster()
	m.ImportImage(m)
	service := func(greeting string) string {
		return object("Service", "web", fmt.Sprintf(`{%s, args: [-follow, /etc/notes/text], readiness: {http: {port: 8080}}, mounts: [{config: notes, path: /etc/notes}],
  env: [{name: GREETING, value: %q}, {name: PASSWORD, secret: db, key: password}]}`, image, greeting))
	}
	m.Apply(object("Secret", "db", "{stringData: {password: "+password+"}}")+object("Config", "notes", fmt.Sprintf("{data: {text: %q}}", markup+"\n"))+
		service("hello"), "--wait")
	m.Apply(object("Secret", "db", "{stringData: {password: "+password+"-2}}")+service(markup), "--wait")
	m.Ctl("annotate", "service/web", "note="+markup)
	d := newDesk(c.Add("laptop"))
	d.login(m, "viewer", "vera", "viewer")
	d.login(m, "operator", "otto", "operator")
	viewer, operator := d.serve("--context", "viewer"), d.serve("--context", "operator") // the second finds the port in use

	d.open(operator.Origin + "/operator/services/web")
	d.sees("body", "^The token is missing .*printed.$")
	d.open(operator.URL)
	d.follow("/operator/services/web", "web")
	textStaysText(d)
	digest := regexp.MustCompile(`"digest":"(\w+)"`).FindStringSubmatch(d.post(operator, "preview", scale("operator", "")))[1]
	previewsChangeNothing(d, m, operator)
	viewerChangesNothing(d, m, viewer, digest)
	otherOriginGetsNothing(d, m, operator, digest)

	// The same request succeeds from the page of an operator, so it was the guards that stopped it.
	d.open(operator.Origin + "/operator/services/web") // a bookmark
	d.sees(".title", "Scale")
	if got := d.post(operator, "run", scale("operator", digest)); !strings.Contains(got, `"code":0`) {
		t.Errorf("the operator's request: %s", got)
	}
	if got := d.post(operator, "run", scale("operator", digest)); !strings.Contains(got, "changed since the preview") {
		t.Errorf("the same request again: %s", got)
	}
	m.Ctl("user", "set-role", "otto", "viewer")
	d.sees("header", "otto viewer")
	d.holds("!document.querySelector('[data-action]')")
	m.Ctl("user", "rm", "otto")
	d.sees("main .notice", "^Stale")
}

func scale(site, digest string) string {
	return fmt.Sprintf(`{"site": %q, "action": "scale", "name": "web", "number": 2, "digest": %q}`, site, digest)
}

// post sends a request from the open page, as a user might from the browser's console.
func (d *desk) post(ui *browser.UI, path, body string) string {
	return d.eval(fmt.Sprintf("fetch('/-/%s', {method: 'POST', headers: {Authorization: 'Bearer %s'}, body: %q}).then((r) => r.text())", path, ui.Token, body))
}

func textStaysText(d *desk) {
	for _, where := range []string{".logs", "#revisions", "#facts"} {
		d.sees(where, regexp.QuoteMeta(markup))
	}
	d.sees("#revisions", `secret/db version \d+ ?version \d+`)
	d.screenshot("markup")
	if got := d.eval("[globalThis.ran, document.querySelectorAll('#injected, main img, main script').length]"); got != ",0" {
		d.T.Errorf("markup has taken effect: %s", got)
	}
	if strings.Contains(d.eval("document.documentElement.outerHTML"), password) {
		d.T.Error("the page has the value of a secret")
	}
	if got := d.eval("performance.getEntriesByType('resource').filter((r) => !r.name.startsWith(location.origin)).map((r) => r.name)"); got != "" {
		d.T.Errorf("the page has loaded %s", got)
	}
	d.checkConsole()
	// If markup ever got into the document, the policy would still keep it from running.
	if got := d.eval("document.body.innerHTML = '<b>'"); !strings.Contains(got, "TrustedHTML") {
		d.T.Errorf("setting innerHTML: %s", got)
	}
}

func revisions(m *harness.Node) string {
	return m.Ctl("get", "services,nodes", "-o", "jsonpath={.items[*].metadata.generation} {.items[*].metadata.annotations}")
}

var requests = []string{`"scale", "name": "web", "number": 2`, `"restart", "name": "web"`, `"undo", "name": "web", "number": 1`, `"drain", "name": "m"`}

func previewsChangeNothing(d *desk, m *harness.Node, ui *browser.UI) {
	before := revisions(m)
	for _, request := range requests {
		if got := d.post(ui, "preview", `{"site": "operator", "action": `+request+`}`); !regexp.MustCompile(`"digest":"\w+"`).MatchString(got) {
			d.T.Errorf("the preview of %s: %s", request, got)
		}
	}
	if after := revisions(m); after != before {
		d.T.Errorf("previews have changed the cluster from %s to %s", before, after)
	}
}

func viewerChangesNothing(d *desk, m *harness.Node, ui *browser.UI, digest string) {
	before := revisions(m)
	d.open(ui.URL)
	for _, page := range [][2]string{{"services/web", "web"}, {"nodes/m", "m"}} {
		d.follow("/viewer/", "Overview")
		d.follow("/viewer/"+page[0], page[1])
		d.sees("#tasks", "web-1-")
		if got := d.eval("document.querySelectorAll('[data-action]').length"); got != "0" {
			d.T.Errorf("a viewer has %s buttons on %s", got, page[0])
		}
	}
	for _, request := range requests {
		if got := d.post(ui, "preview", `{"site": "viewer", "action": `+request+`}`); !strings.Contains(got, `"digest":""`) || !strings.Contains(got, "operator") {
			d.T.Errorf("the preview of %s by a viewer: %s", request, got)
		}
	}
	if got := d.post(ui, "run", scale("viewer", digest)); !strings.Contains(got, `"code":1`) || !strings.Contains(got, "operator") {
		d.T.Errorf("a viewer's request with an operator's digest: %s", got)
	}
	if got := d.post(ui, "run", scale("operator", digest)); !strings.Contains(got, "unknown site") {
		d.T.Errorf("a viewer's request for a context that the page was not started with: %s", got)
	}
	if after := revisions(m); after != before {
		d.T.Errorf("a viewer has changed the cluster from %s to %s", before, after)
	}
}

// otherOriginGetsNothing serves a page on another port of the same machine, as a task with a published port does. It even knows the token.
func otherOriginGetsNothing(d *desk, m *harness.Node, ui *browser.UI, digest string) {
	before := revisions(m)
	l := d.Listen("127.0.0.1:0")
	defer l.Close()
	go http.Serve(l, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprintf(w, "<!doctype html><p>cookies: %q</p><iframe src=%q></iframe><a href=%q>link</a>", r.Header.Get("Cookie"), ui.Origin+"/", ui.Origin+"/operator/nodes")
	}))
	d.open("http://" + l.Addr().String())
	d.sees("p", `^cookies: ""$`)
	page := ui.Origin + "/-/page?url=/"
	for what, expression := range map[string]string{
		"the stored token": "localStorage.length ? 'got it' : 'refused'",
		"a page":           fmt.Sprintf("fetch(%q, {headers: {Authorization: 'Bearer %s'}}).then(() => 'got it', () => 'refused')", page, ui.Token),
		"an opaque page":   fmt.Sprintf("fetch(%q, {mode: 'no-cors', credentials: 'include'}).then(() => 'got it', () => 'refused')", page),
		"an action": fmt.Sprintf("fetch('%s/-/run', {method: 'POST', headers: {Authorization: 'Bearer %s'}, body: %q}).then(() => 'got it', () => 'refused')",
			ui.Origin, ui.Token, scale("operator", digest)),
		"a frame": "frames[0].length || document.querySelector('iframe').contentDocument ? 'got it' : 'refused'",
	} {
		if got := d.eval(expression); got != "refused" {
			d.T.Errorf("another origin asks for %s: %s", what, got)
		}
	}
	d.click("a") // a link from a wiki works
	d.sees("#nodes", "m Ready")

	own, _ := url.Parse(ui.Origin)
	d.open("http://rebound.test:" + own.Port() + "/#token=" + ui.Token)
	d.sees("body", "^warrenctl ui answers only as 127.0.0.1 or localhost$")

	outside := http.Client{Transport: &http.Transport{DialContext: m.Dial}}
	if r, err := outside.Get("http://" + net.JoinHostPort(d.Address.Addr().String(), own.Port())); err == nil {
		body, _ := io.ReadAll(r.Body)
		d.T.Errorf("another machine has reached the page: %s", body)
	}
	if after := revisions(m); after != before {
		d.T.Errorf("another origin has changed the cluster from %s to %s", before, after)
	}
}
