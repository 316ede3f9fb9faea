package ctl

import (
	"os/exec"
	"runtime"
	"strings"

	"warren.io/warren/cmd/warrenctl/internal/system"
)

// browser returns the command that shows a page, or nil if the machine has no screen.
func (p *Program) browser() []string {
	switch {
	case strings.TrimSpace(p.Getenv("BROWSER")) != "":
		return strings.Fields(p.Getenv("BROWSER"))
	case runtime.GOOS == "darwin":
		return []string{"open"}
	case runtime.GOOS == "windows":
		return []string{"rundll32", "url.dll,FileProtocolHandler"}
	case p.Getenv("DISPLAY") != "" || p.Getenv("WAYLAND_DISPLAY") != "":
		return []string{"xdg-open"}
	}
	return nil
}

// HasBrowser reports whether OpenBrowser can show a page.
func (p *Program) HasBrowser() bool { return p.browser() != nil }

// OpenBrowser starts the user's browser, if the machine has a screen.
func (p *Program) OpenBrowser(address string) {
	command := p.browser()
	if command == nil {
		return
	}
	browser := exec.Command(command[0], append(command[1:], address)...)
	system.Detach(browser)
	if err := browser.Start(); err != nil {
		p.Note("cannot open a browser: %v", err)
		return
	}
	go func() { _ = browser.Wait() }()
}
