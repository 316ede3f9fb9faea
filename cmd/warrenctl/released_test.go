package warrenctl

import (
	"fmt"
	"testing"

	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/e2e/release"
)

// Scripts that were written for the release go on working.
func TestReleasedCommands(t *testing.T) {
	app := newApp(&ctl.Program{})
	s := release.Surface{"warrenctl": release.Flags(app.Flags)}
	s.Commands("warrenctl ", app.Commands)
	for name, code := range map[string]int{"done": ctl.CodeOK, "failed": ctl.CodeFailed, "usage": ctl.CodeUsage, "no": ctl.CodeNegative,
		"late": ctl.CodeTimeout, "interrupted": ctl.CodeInterrupted, "no command": ctl.CodeCommandNotFound} {
		s["exit code "+name] = []string{fmt.Sprint(code)}
	}
	for _, name := range topicNames() {
		s["warrenctl help "+name] = nil
	}
	release.Check(t, "warrenctl", s)
}
