//go:build e2e

package ui

import (
	"fmt"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	cdpbrowser "github.com/chromedp/cdproto/browser"
	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"warren.io/warren/e2e/browser"
	"warren.io/warren/e2e/harness"
)

// hostPrograms returns the flags of a node, and the mounts with which a task has the programs of this machine.
// The demo image has no shell.
func hostPrograms() (flags []string, mounts string) {
	var all []string
	for _, dir := range []string{"/usr", "/bin", "/lib", "/lib64", "/etc/alternatives"} {
		if source, err := filepath.EvalSymlinks(dir); err == nil {
			flags = append(flags, "--allow-host-path", source)
			all = append(all, fmt.Sprintf("{hostPath: %s, path: %s, readOnly: true}", source, dir))
		}
	}
	return flags, strings.Join(all, ", ")
}

const withPath = `env: {PATH: "/usr/bin:/bin", LANG: C.UTF-8, HOME: /tmp}`

func TestShell(t *testing.T) {
	t.Parallel()
	c := harness.New(t)
	m := c.Add("m")
	flags, mounts := hostPrograms()
	m.StartManager(flags...)
	m.ImportImage(m)
	m.Apply(object("Service", "web", fmt.Sprintf("{%s, %s, mounts: [%s, {tmpfs: {}, path: /tmp}]}", image, withPath, mounts))+
		object("Service", "bare", "{"+image+", ports: [{port: 8000, targetPort: 8080, publish: Cluster}]}"), "--wait")
	d := newDesk(m) // so that the page and the published port have the same host
	tokens := map[string]string{}
	for user, role := range map[string]string{"vera": "viewer", "otto": "operator"} {
		tokens[role] = strings.TrimSpace(m.Ctl("token", "create", "--role", role, "--user", user))
	}
	own := m.Env
	m.Env = append(own, "WARREN_SERVER=")
	for role, token := range tokens {
		m.Ctl("login", m.APIAddress(), "--token", token, "--context", role)
	}
	viewer, operator := d.serve("--context", "viewer"), d.serve("--context", "operator")
	m.Env = append(own, "HOME="+t.TempDir()) // the node's own socket again

	d.open(operator.URL)
	d.follow("/operator/services/web", "web")
	d.useShell("warrenctl --context operator exec -it task/web-1-1 -- sh")
	d.Await("the audit log has the shell", func() bool { return strings.Contains(m.Ctl("audit", "--for", "task/web-1-1"), "otto (operator)") })
	d.runsFullScreenPrograms()
	d.survivesFloodAndLeavesNoProcess(m)

	d.open(operator.Origin + "/operator/services/bare")
	d.click("[data-shell]")
	d.click("#shell-open")
	d.sees("#shell-note", `^The image of this task has no sh\. .*try: warrenctl debug bare-1-\d -it --image busybox$`)
	d.screenshot("shell-missing")
	d.checkConsole()

	d.open(viewer.URL)
	d.follow("/viewer/services/web", "web")
	d.holds("!document.querySelector('[data-shell]')")
	if got := d.dialShell(viewer, "viewer"); !strings.Contains(got, "operator") {
		t.Errorf("a viewer's shell: %s", got)
	}
	d.Await("the task publishes its port", func() bool {
		return m.Run("", "curl", "-fs", "http://127.0.0.1:8000/").OK()
	})
	d.open("http://127.0.0.1:8000/")
	if got := d.dialShell(operator, "operator"); got != "refused" {
		t.Errorf("the shell of a task's page that knows the token: %s", got)
	}
}

// dialShell asks for a shell from the open page, as a user might from the browser's console, and returns how it ends.
func (d *desk) dialShell(ui *browser.UI, site string) string {
	return d.eval(fmt.Sprintf(`new Promise((resolve) => {
		const s = new WebSocket('%s/-/shell?site=%s&task=web-1-1&program=sh', ['shell', 'bearer.%s']);
		s.onopen = () => s.send('{"columns": 80, "rows": 24}');
		s.onmessage = ({data}) => JSON.parse(data).end && resolve(JSON.parse(data).end);
		s.onerror = () => resolve('refused');
	})`, strings.Replace(ui.Origin, "http", "ws", 1), site, ui.Token))
}

func (d *desk) openShell() {
	d.T.Helper()
	d.click("#shell-open")
	d.sees("#shell-rows", `[$#]$`)
}

func (d *desk) pressCtrl(key string) {
	d.T.Helper()
	d.do(chromedp.KeyEvent(key, chromedp.KeyModifiers(chromedp.ModifierCtrl)))
}

// useShell opens the shell of the page's task, which has hostPrograms, and types, resizes, copies and pastes.
// command is the one that the page has to show first. It leaves the window at the size that it had.
func (d *desk) useShell(command string) {
	d.T.Helper()
	if _, err := chromedp.Call(d.ctx, cdpbrowser.SetPermission, cdpbrowser.SetPermissionParams{
		Permission: &cdpbrowser.PermissionDescriptor{Name: "clipboard-read"}, Setting: cdpbrowser.PermissionSettingGranted}); err != nil {
		d.T.Fatal(err)
	}
	d.click("[data-shell]")
	d.holds(fmt.Sprintf("document.querySelector('#shell-command').textContent === %q", command))
	d.screenshot("shell-preview")
	d.openShell()
	d.press("echo tj$((6*7))k '<b>grün</b>'x" + kb.Backspace + kb.Enter) // t, j and k are shortcuts of the page
	d.sees("#shell-rows", `tj42k <b>grün</b> [$#]$`)

	var width, height int64
	fmt.Sscan(d.eval("innerWidth + ' ' + innerHeight"), &width, &height)
	for _, window := range [][2]int64{{900, 500}, {390, 400}, {width, height}} {
		d.do(chromedp.EmulateViewport(window[0], window[1]))
		const fits = "Math.floor(document.querySelector('#shell-view').clientHeight / document.querySelector('#shell-ruler').offsetHeight)"
		d.holds(fmt.Sprintf("document.querySelector('#shell').offsetHeight <= %d && document.querySelector('#shell-rows').childElementCount === %s", window[1], fits))
		columns := d.eval("Math.floor(document.querySelector('#shell-rows').clientWidth / document.querySelector('#shell-ruler').getBoundingClientRect().width)")
		d.Await("stty has the size of the screen", func() bool {
			d.press("stty size" + kb.Enter)
			return strings.Contains(d.text("#shell-rows"), " "+d.eval(fits)+" "+columns+" ")
		})
	}

	d.press("echo echo pasted-'$((7*8))'" + kb.Enter)
	d.sees("#shell-rows", `echo pasted-\$\(\(7\*8\)\) [$#]$`)
	d.eval(`(document.querySelector('#shell-view').focus(),
		getSelection().selectAllChildren([...document.querySelectorAll('#shell-rows > span')].find((row) => row.textContent.startsWith('echo pasted'))))`)
	d.pressCtrl("c")
	d.holds(`navigator.clipboard.readText().then((text) => text.trim() === 'echo pasted-$((7*8))')`)
	d.click("#shell-paste")
	d.sees("#shell-rows", `[$#] echo pasted-\$`)
	d.press(kb.Enter)
	d.sees("#shell-rows", "pasted-56")

	d.press("echo waiting; sleep 600" + kb.Enter)
	d.sees("#shell-rows", "600 waiting$")
	d.click("#shell-ctrl")
	d.press("c")
	d.sees("#shell-rows", `\^C [$#]$`)
	d.screenshot("shell")
	d.press("exit 3" + kb.Enter)
	d.sees("#shell-note", "^Exit code 3$")
	d.click("#shell [data-close]")
}

func (d *desk) runsFullScreenPrograms() {
	d.T.Helper()
	d.do(chromedp.EmulateViewport(390, 844))
	d.click("[data-shell]")
	d.openShell()
	d.press("seq 500 >/tmp/n; vi /tmp/n" + kb.Enter)
	d.sees("#shell-rows", `^1 2 3 `)
	d.click("#shell-keys [value=ArrowDown]")
	d.press("ddAx" + kb.Escape)
	d.sees("#shell-rows", `^1 3x 4 `)
	d.screenshot("shell-vi")
	d.press(":wq" + kb.Enter)
	d.sees("#shell-rows", `^[$#] seq 500 .* [$#]$`)
	d.press("less /tmp/n" + kb.Enter)
	d.sees("#shell-rows", `^1 3x 4 `)
	d.press(kb.ArrowDown)
	d.sees("#shell-rows", `^3x 4 `)
	d.press("G")
	d.sees("#shell-rows", `499 500 \(END\)$`)
	d.press("q")
	d.sees("#shell-rows", `less /tmp/n [$#]$`)
	d.do(chromedp.EmulateViewport(1280, 720))
	d.press("top" + kb.Enter)
	d.sees("#shell-rows", `^top - .* PID USER .* hello`)
	d.screenshot("shell-top")
	d.press("q")
	d.sees("#shell-rows", `[$#]$`)
}

func (d *desk) survivesFloodAndLeavesNoProcess(m *harness.Node) {
	d.T.Helper()
	title := d.eval("document.title")
	d.press(`printf '\033]0;title\007\033]52;c;aGk=\007\033]8;;http://x\007link\n'; sleep 600 & yes` + kb.Enter)
	d.holds("document.querySelector('#shell-scrolled').childElementCount === 2000")
	d.pressCtrl("c")
	d.sees("#shell-rows", `[$#]$`)
	d.holds(fmt.Sprintf("navigator.clipboard.readText().then((text) => text !== 'hi' && document.title === %q && !document.querySelector('#shell a'))", title))
	processes := func() string { return m.Ctl("exec", "web-1-1", "--", "ps", "-eo", "state=,comm=") }
	if got := processes(); !strings.Contains(got, "sleep") {
		d.T.Fatalf("the task has %q", got)
	}
	d.open("about:blank")
	alive, left := regexp.MustCompile(`(?m)^[^Z] +(sh|sleep|yes)$`), "" // the demo program does not reap orphans
	defer func() { d.T.Logf("the task has:\n%s", left) }()
	d.Await("no process of the shell is left", func() bool { left = processes(); return !alive.MatchString(left) })
}
