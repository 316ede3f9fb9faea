package warrenctl

import (
	"cmp"
	"os"
	"os/exec"
	"strings"

	"golang.org/x/term"

	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/system"
)

// printPaged prints a text, through a pager if it does not fit on the terminal.
func printPaged(p *ctl.Program, text string) {
	var pager string
	if needsPager(p, text) {
		pager = findPager(p)
	}
	if pager == "" {
		p.Printf("%s", text)
		return
	}
	cmd := system.Command(pager)
	cmd.Stdin = strings.NewReader(text)
	cmd.Stdout, cmd.Stderr = ctl.UnwrapOutput(p.Out), p.Err
	// Without -R, less shows bold text as escape sequences. -FX are git's defaults, and leave the text on the screen.
	cmd.Env = append(os.Environ(), "LESS=-R "+cmp.Or(p.Getenv("LESS"), "-FX"))
	err := cmd.Run()
	if interrupted := p.Context.Err() != nil; err != nil && !interrupted {
		p.Printf("%s", text)
		p.Note("pager %s: %v", pager, err)
	}
}

// needsPager reports whether a user is at a terminal that has too few rows for a text and the next prompt.
func needsPager(p *ctl.Program, text string) bool {
	out, isFile := ctl.UnwrapOutput(p.Out).(*os.File)
	if !isFile || !ctl.IsTerminal(p.In) || p.Getenv("TERM") == "dumb" {
		return false
	}
	_, rows, err := term.GetSize(int(out.Fd()))
	return err == nil && rows > 0 && strings.Count(text, "\n") >= rows
}

// findPager returns the command line of the pager, or "" if there is none.
func findPager(p *ctl.Program) string {
	if chosen := cmp.Or(p.Getenv("WARREN_PAGER"), p.Getenv("PAGER")); chosen != "" {
		return strings.TrimSpace(chosen)
	}
	for _, name := range []string{"less", "more"} {
		if _, err := exec.LookPath(name); err == nil {
			return name
		}
	}
	return ""
}
