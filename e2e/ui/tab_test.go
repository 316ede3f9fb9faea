//go:build e2e

package ui

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"

	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/chromedp"

	"warren.io/warren/e2e/browser"
	"warren.io/warren/e2e/harness"
)

// desk is a machine with a browser. On one without a node, users log in.
type desk struct {
	*harness.Node
	ctx context.Context

	mu      sync.Mutex
	console []chromedp.ConsoleMessage
}

func newDesk(n *harness.Node, options ...chromedp.ExecAllocatorOption) *desk {
	t := n.T
	t.Helper()
	n.Env = append(n.Env, "HOME="+t.TempDir(), "DISPLAY=", "WAYLAND_DISPLAY=", "BROWSER=")
	n.Await("the addresses have settled, since Chromium gives up a page when they change", func() bool {
		r := n.Run("", "ip", "-6", "address", "show", "dev", "eth0", "tentative")
		return r.OK() && r.Out == ""
	})
	profile, err := os.MkdirTemp("", "chromium") // not t.TempDir: a process of the browser may still write while that is removed
	if err != nil {
		t.Fatal(err)
	}
	ctx, stop, err := browser.Start(context.Background(), n.Host, profile, options...)
	if err != nil {
		t.Fatal(err)
	}
	d := &desk{Node: n, ctx: ctx}
	d.do(chromedp.EmulateViewport(1280, 720))
	messages := chromedp.Console(ctx)
	go func() {
		for m, err := range messages {
			if err != nil {
				return
			}
			d.mu.Lock()
			d.console = append(d.console, m)
			d.mu.Unlock()
		}
	}()
	t.Cleanup(func() {
		stop()
		_ = os.RemoveAll(profile)
	})
	return d
}

// checkConsole fails for exceptions of the script, and for anything that the content security policy has refused.
func (d *desk) checkConsole() {
	d.T.Helper()
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, m := range d.console {
		if m.Source != "network" {
			d.T.Errorf("on the console: %s", m)
		}
	}
}

// login makes a user of a cluster, and logs in as the context of that name.
func (d *desk) login(m *harness.Node, context, user, role string) {
	d.T.Helper()
	d.Env = append(d.Env, "WARREN_SERVER=")
	token := strings.TrimSpace(m.Ctl("token", "create", "--role", role, "--user", user))
	d.Ctl("login", m.APIAddress(), "--token", token, "--context", context)
}

// serve starts warrenctl ui.
func (d *desk) serve(args ...string) *browser.UI {
	d.T.Helper()
	ui, err := browser.StartUI(d.Program(d.Binary("warrenctl"), append([]string{"ui"}, args...)...))
	if err != nil {
		d.T.Fatal(err)
	}
	d.T.Cleanup(func() {
		if d.T.Failed() {
			d.T.Logf("the page shows:\n%s", d.eval("document.body.innerText"))
		}
		if err := ui.Stop(); err != nil {
			d.T.Errorf("warrenctl ui: %v", err)
		}
	})
	return ui
}

func (d *desk) do(steps ...chromedp.Action[chromedp.Void]) {
	d.T.Helper()
	ctx, cancel := context.WithTimeout(d.ctx, harness.Timeout)
	defer cancel()
	if err := chromedp.Do(ctx, steps...); err != nil {
		d.T.Fatal(err)
	}
}

// open loads an address, and marks the document so that checkNoReload can tell that it is still the same.
func (d *desk) open(address string) {
	d.T.Helper()
	d.do(chromedp.Navigate("about:blank"), chromedp.Navigate(address), chromedp.Evaluate[chromedp.Void]("globalThis.loadedOnce = true"))
}

func (d *desk) checkNoReload() {
	d.T.Helper()
	if d.eval("globalThis.loadedOnce") != "true" {
		d.T.Error("the page was loaded again")
	}
}

// eval returns the value of an expression or a promise as text.
func (d *desk) eval(expression string) string {
	ctx, cancel := context.WithTimeout(d.ctx, harness.Timeout)
	defer cancel()
	value, err := chromedp.Run(ctx, chromedp.Evaluate[string]("(async () => String(await ("+expression+")))()", chromedp.EvalAwaitPromise))
	if err != nil {
		return "error: " + err.Error()
	}
	return value
}

// text returns what a user sees of the elements of a selector, on one line.
func (d *desk) text(selector string) string {
	return strings.Join(strings.Fields(d.eval(fmt.Sprintf(
		"[...document.querySelectorAll(%q)].filter((e) => e.checkVisibility()).map((e) => e.innerText ?? e.textContent).join(' ')", selector))), " ")
}

// sees waits until the elements of a selector show a pattern.
func (d *desk) sees(selector, pattern string) {
	d.T.Helper()
	re := regexp.MustCompile(pattern)
	d.Await(selector+" shows "+pattern, func() bool { return re.MatchString(d.text(selector)) })
}

func (d *desk) holds(expression string) {
	d.T.Helper()
	d.Await(expression, func() bool { return d.eval(expression) == "true" })
}

// click waits for an element that is not disabled, and clicks it. A live page may move under the pointer, so it does not use one.
func (d *desk) click(selector string) {
	d.T.Helper()
	d.holds(fmt.Sprintf("((e) => Boolean(e?.checkVisibility() && !e.disabled) && (e.click(), true))(document.querySelector(%q))", selector))
}

// follow clicks the link to a path, and waits for the title of its page.
func (d *desk) follow(path, title string) {
	d.T.Helper()
	d.click(fmt.Sprintf("a[href=%q]", path))
	d.holds(fmt.Sprintf("document.title.includes(%q)", title+" · "))
}

func (d *desk) press(keys string) {
	d.T.Helper()
	d.do(chromedp.KeyEvent(keys))
}

// confirm checks the preview of an action, runs it, and waits for its success.
func (d *desk) confirm(command, effects string) {
	d.T.Helper()
	d.sees("#action-command", "^"+regexp.QuoteMeta(command)+"$")
	d.sees("#action-effects", effects)
	d.click("#action-confirm")
}

func (d *desk) succeeds(output string) {
	d.T.Helper()
	d.sees("#runs .run:last-child", output+".* Exit code 0$")
	d.click("#runs .run:last-child button")
}

func (d *desk) prefer(scheme string) {
	d.T.Helper()
	_, err := chromedp.Call(d.ctx, emulation.SetEmulatedMedia,
		emulation.SetEmulatedMediaParams{Features: []*emulation.MediaFeature{{Name: "prefers-color-scheme", Value: scheme}}})
	if err != nil {
		d.T.Fatal(err)
	}
}

// screenshot saves the page if SCREENSHOTS names a directory.
func (d *desk) screenshot(name string) {
	d.T.Helper()
	dir := os.Getenv("SCREENSHOTS")
	if dir == "" {
		return
	}
	png, err := chromedp.Run(d.ctx, chromedp.FullScreenshot(100))
	if err == nil {
		err = os.WriteFile(filepath.Join(dir, name+".png"), png, 0o644)
	}
	if err != nil {
		d.T.Fatal(err)
	}
}

func object(kind, name, spec string) string {
	return fmt.Sprintf("---\napiVersion: warren.io/v1\nkind: %s\nmetadata: {name: %s}\nspec: %s\n", kind, name, spec)
}

const image = `image: "warren.io/hello:1"`
