//go:build e2e

package ui

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/chromedp/cdproto/page"
	"github.com/chromedp/chromedp"

	"warren.io/warren/e2e/harness"
	"warren.io/warren/runtime/addons/gitops/git/gittest"
)

// shopFile has a typo in line 6, a variable, and a file beside it. Without a restart policy, its service has to
// start again after a restore although it exits with 0.
const shopFile = `services:
  web:
    image: shop/web:1
    command: [-rows, /data/rows]
    ports: ["8080:8080"]
    volumse: ["data:/data"]
    env_file: web.env
    secrets: [password]
volumes: {data: {}}
secrets: {password: {environment: PASSWORD}}
`

// colleague is a limited operator of the project shop, in a browser that shows the overview of a site.
type colleague struct {
	*desk
	manager *harness.Node
	// width names the screenshots.
	width string
}

// setUpShop gives a cluster the image of the project shop, and a project of somebody else.
func setUpShop(m *harness.Node) {
	m.T.Helper()
	m.ImportImage(m)
	m.Ctl("image", "tag", "warren.io/hello:1", "shop/web:1")
	m.Apply(object("Volume", "payroll-data", "{}")+object("Service", "payroll-web",
		"{"+image+", ports: [{port: 8081, targetPort: 8080, publish: Host}], mounts: [{path: /data, volume: payroll-data}]}"), "--set", "payroll")
}

// newColleague has to precede the first page, since it records all that the browser is sent.
func newColleague(d *desk, m *harness.Node, width string) colleague {
	d.T.Helper()
	if width == "phone" {
		d.do(chromedp.EmulateViewport(390, 800))
	}
	_, err := chromedp.Call(d.ctx, page.AddScriptToEvaluateOnNewDocument, page.AddScriptToEvaluateOnNewDocumentParams{Source: `
		globalThis.received = '';
		globalThis.fetch = ((fetch) => async (...args) => {
			const answer = await fetch(...args);
			const record = new WritableStream({write(text) { received += text; }});
			answer.clone().body?.pipeThrough(new TextDecoderStream()).pipeTo(record).catch(() => {});
			return answer;
		})(fetch);`})
	if err != nil {
		d.T.Fatal(err)
	}
	return colleague{d, m, width}
}

// checkSawOnlyTheShop is about all that the present document has fetched.
func (c colleague) checkSawOnlyTheShop() {
	c.T.Helper()
	if got := c.eval("received"); !strings.Contains(got, "shop-web") || strings.Contains(got, "payroll") {
		c.T.Errorf("of %d bytes, the browser got %q", len(got), regexp.MustCompile(`.{0,80}payroll.{0,80}`).FindString(got))
	}
}

// look checks that nothing sticks out at the side, and saves a screenshot.
func (c colleague) look(name string) {
	c.T.Helper()
	c.holds("[document.documentElement, ...document.querySelectorAll('dialog[open]')].every((e) => e.scrollWidth <= e.clientWidth)")
	c.screenshot(name + "-" + c.width)
}

// paste puts text in place of the selection of the element that has the focus.
func (d *desk) paste(text string) {
	d.T.Helper()
	d.holds(fmt.Sprintf("document.execCommand('insertText', false, %q)", text))
}

func (d *desk) fill(selector, text string) {
	d.T.Helper()
	d.holds(fmt.Sprintf("((e) => Boolean(e?.checkVisibility()) && (e.focus(), e.select(), true))(document.querySelector(%q))", selector))
	d.paste(text)
}

func (d *desk) upload(name, text string) {
	d.T.Helper()
	file := filepath.Join(d.T.TempDir(), name)
	if err := os.WriteFile(file, []byte(text), 0o644); err != nil {
		d.T.Fatal(err)
	}
	d.eval("document.querySelector('#deploy-chosen').value = ''")
	d.do(chromedp.SetUploadFiles("#deploy-chosen", []string{file}))
}

// deployShop pastes a file with a typo, mends it, and ends on the page of the project, which runs.
func (c colleague) deployShop() {
	c.T.Helper()
	c.click(`[data-deploy=""]`)
	c.sees("#deploy-project", "^Project shop$")
	c.fill("#deploy-text", shopFile)
	c.upload("web.env", "GREETING=from-a-file\n")
	c.sees("#deploy-files", "^compose.yaml web.env$")
	c.click("#deploy-preview")
	c.sees("#deploy-remarks", "compose.yaml:6: .*volumse")
	c.click("#deploy-remarks button")
	c.look("deploy-typo")
	c.paste(`    volumes: ["data:/data"]`) // the click has selected the line
	c.click("#deploy-preview")
	c.holds("document.activeElement.ariaLabel === 'Value of PASSWORD'")
	c.paste("correct-horse")
	c.click("#deploy-preview")
	c.sees("#deploy-diff", `^\+ volume/shop-data \+ secret/shop-password \+ secret/shop-web-private.env \+ service/shop-web$`)
	c.sees("#deploy-command", "apply -f compose.yaml --set shop --wait$")
	c.look("deploy-preview")
	c.click("#deploy-confirm")
	c.sees("#runs .run:last-child", "service/shop-web created.* Exit code 0$")
	c.sees("#services", "shop-web 1/1")
	c.sees("main h1, main .title .badge", "^Projects / shop Healthy$")
	c.look("project")
	c.succeeds("")
	if kept := c.eval("JSON.stringify(localStorage) + received"); strings.Contains(kept, "correct-horse") || strings.Contains(kept, "GREETING") {
		c.T.Error("the browser has stored a secret, or was sent one")
	}
}

// rows adds a row to the data of the shop with POST, or counts them with GET, at the address that the page of the project links.
func (c colleague) rows(method, want string) {
	c.T.Helper()
	c.Await(method+" /rows answers "+want, func() bool {
		r := c.Run("", "curl", "-fsS", "--noproxy", "*", "-m", "5", "-X", method, "http://"+c.manager.Address.Addr().String()+":8080/rows")
		return r.OK() && strings.TrimSpace(r.Out) == want
	})
}

// openVolume goes from the page of the project to that of its volume.
func (c colleague) openVolume() {
	c.T.Helper()
	c.click(`#volumes a[href$="/shop-data"]`)
	c.sees("#copies", "Snapshots and backups")
}

// restoreShop makes a snapshot, changes the data, and restores it. It begins on the page of the project.
func (c colleague) restoreShop() {
	c.T.Helper()
	c.sees("#addresses a[target=_blank]", "^http://"+regexp.QuoteMeta(c.manager.Address.Addr().String())+":8080/$")
	c.rows("POST", "1")
	c.openVolume()
	c.click("[data-action=snapshot]")
	c.sees("#action-effects", "pauses briefly service/shop-web")
	c.click("#action-confirm")
	c.succeeds(`snapshot shop-data@\S+ created`)
	c.rows("POST", "2")
	c.holds("Math.floor(Date.now() / 1000) > " + c.eval("Math.floor(Date.now() / 1000)")) // a snapshot is named by its second
	c.click("#copies [data-action=restore]")
	c.sees("#action-command", `^[^&]* volume restore shop-data \S+$`)
	c.sees("#action-effects", "stops and starts again service/shop-web the volume loses all that was written after.* only a second copy")
	c.look("restore")
	c.click("#action-confirm")
	c.succeeds("volume/shop-data restored from")
	c.rows("GET", "1")
	c.holds("document.querySelectorAll('#copies li').length === 2")
	c.look("volume")
	c.click(`#copies [data-action=delete-snapshot][data-copy^="before-restore"]`)
	c.sees("#action-command", `volume rm shop-data@before-restore\S*$`)
	c.click("#action-confirm")
	c.succeeds("snapshot .* removed")
	c.holds("document.querySelectorAll('#copies li').length === 1")
}

// startColleague returns anna at the overview of warrenctl ui.
func startColleague(t *testing.T) (colleague, string) {
	cluster := harness.New(t)
	m := cluster.Add("office")
	m.StartManager()
	setUpShop(m)
	d := newDesk(cluster.Add("laptop"))
	d.Env = append(d.Env, "WARREN_SERVER=")
	token := strings.TrimSpace(m.Ctl("token", "create", "--role", "operator", "--project", "shop", "--user", "anna"))
	d.Ctl("login", m.APIAddress(), "--token", token, "--context", "north")
	c, address := newColleague(d, m, "desktop"), d.serve().URL
	d.open(address)
	return c, address
}

func TestDeployEditAndRestore(t *testing.T) {
	t.Parallel()
	c, address := startColleague(t)
	c.deployShop()
	c.restoreShop()

	c.click("[data-action=backup]")
	c.fill("#action-passphrase input", "a long passphrase")
	c.confirm("warrenctl --context north volume backup shop-data --to-node office", "both would be lost")
	c.succeeds("office:/")
	c.rows("POST", "2")
	c.manager.Apply(object("Secret", "vault", "{stringData: {passphrase: another long passphrase}}") +
		object("BackupTarget", "vault", "{url: 'node://office', passphrase: {secret: vault, key: passphrase}}"))
	c.manager.Ctl("backup", "run", "vault")
	c.rows("POST", "3")
	c.click(`#copies [data-copy^="office:/"]`)
	c.fill("#action-passphrase input", "a long passphrase")
	c.click("#action-snapshot input")
	c.sees("#action-command", `^warrenctl --context north volume snapshot shop-data && .* volume restore shop-data --from office:/\S+$`)
	c.click("#action-confirm")
	c.succeeds("restored from office:/")
	c.rows("GET", "1")
	c.click(`#copies [data-copy^="vault/"]`)
	c.sees("#action-command", "--from backuptarget/vault --backup ")
	c.click("#action-confirm")
	c.succeeds("restored from backup")
	c.rows("GET", "2")

	c.follow("/north/services/shop-web", "shop-web")
	c.click(`[data-deploy="services/shop-web"]`)
	c.holds("document.querySelector('#deploy-text').value.includes('kind: Service')")
	c.fill("#deploy-text", strings.Replace(c.eval("document.querySelector('#deploy-text').value"), "/data/rows", "/missing/rows", 1))
	c.manager.KillWarren()
	c.sees("header", "Stale")
	c.manager.StartManager()
	c.sees("header", "Live")
	c.click("#deploy-preview")
	c.sees("#deploy-diff", `^~ service/shop-web spec.args .* -> .*/missing/rows.* replaces shop-web-`)
	c.look("edit")
	c.click("#deploy-confirm")
	c.sees("#runs .run:last-child", "shop-web configured.* Failed with exit code 3$")
	c.checkSawOnlyTheShop()

	c.open(address)
	c.follow("/north/projects/shop", "shop")
	c.click(`[data-deploy="projects/shop"]`)
	c.sees("#deploy-files", `^compose.yaml web.env \(missing\)$`)
	c.click("#deploy-preview")
	c.sees("#deploy-remarks", "Upload these files again, or remove them: web.env")
	c.upload("large", strings.Repeat("a", 2<<20+1))
	c.sees("#deploy-remarks", "too large")
	c.upload("web.env", "GREETING=from-a-file\n")
	c.sees("#deploy-files", "^compose.yaml web.env$")
	c.click("#deploy-preview")
	c.holds("document.activeElement.ariaLabel === 'Value of PASSWORD'")
	c.paste("correct-horse")
	c.click("#deploy-preview")
	c.sees("#deploy-diff", `^~ service/shop-web spec.args .*/missing/rows.* -> `)
	c.click("#deploy-confirm")
	c.succeeds("shop-web configured")
	c.rows("GET", "2")
	c.checkSawOnlyTheShop()

	c.mendConfig()

	c.holds("JSON.stringify(localStorage).includes('shop/web:1')")
	c.eval("localStorage.removeItem('token')") // as a logout does
	c.open(address)
	c.holds("!JSON.stringify(localStorage).includes('shop')")
	c.checkConsole()
}

// mendConfig corrects a file that this browser has never seen. It begins on the page of the project.
func (c colleague) mendConfig() {
	c.T.Helper()
	c.manager.Apply(object("Config", "shop-ini", `{data: {app.ini: "grüße = 1\r\nprot = 80\r\n"}}`)+
		object("Service", "shop-admin", "{image: shop/web:1, mounts: [{path: /conf, config: shop-ini}]}"), "--set", "shop")
	c.click(`#configs [data-deploy="configs/shop-ini"]`)
	c.sees("#deploy-files", "^files/app.ini manifest.yaml$")
	c.fill("#deploy-text", strings.Replace(c.eval("document.querySelector('#deploy-text').value"), "prot", "port", 1))
	c.click("#deploy-preview")
	c.sees("#deploy-diff", "^~ config/shop-ini .*port = 80")
	c.look("config")
	c.click("#deploy-confirm")
	c.succeeds("config/shop-ini configured")
	c.manager.AwaitSaying(`grüße = 1\\r\\nport = 80\\r\\n`, "get", "config/shop-ini", "-o", "json")
}

// The source is an administrator's, and so the operator cannot see whether it exists.
func TestEditWhatASourceHasLeft(t *testing.T) {
	t.Parallel()
	c, _ := startColleague(t)
	repo := gittest.Serve(c.T, nil)
	repo.Commit(map[string]string{"till.yaml": object("Service", "shop-till, annotations: {warren.io/project: shop}",
		"{image: shop/web:1, env: [{name: MODE, value: from-git}]}")})
	c.manager.Ctl("cluster", "set", "node/office", "allow-host-path="+repo.Work)
	c.manager.Apply(object("GitSource", "fleet", fmt.Sprintf("{url: %q, interval: 1h}", "file://"+repo.Work)))
	c.follow("/north/projects/shop", "shop")
	c.follow("/north/services/shop-till", "shop-till")
	c.sees("#origin", "an administrator can name")
	c.click(`[data-deploy="services/shop-till"]`)
	c.holds("document.querySelector('#deploy-text').value.includes('name: shop-till')")
	c.fill("#deploy-text", strings.Replace(c.eval("document.querySelector('#deploy-text').value"), "from-git", "by-hand", 1))
	c.click("#deploy-preview")
	c.sees("#deploy-remarks", "service/shop-till comes from a git repository")
	c.manager.Ctl("delete", "gitsource/fleet", "--wait")
	c.click("#deploy-preview")
	c.sees("#deploy-diff", "^~ service/shop-till .*by-hand")
	c.click("#deploy-confirm")
	c.succeeds("service/shop-till configured")
	c.click("[data-action=delete-service]")
	c.confirm("warrenctl --context north delete service/shop-till", "deletes service/shop-till")
	c.succeeds("service/shop-till deleted")
	c.sees("#missing", "There is no service/shop-till")
}
