package warrenctl

import (
	"fmt"
	"testing"

	"warren.io/warren/e2e/release"
)

// Scripts that were written for the release go on working.
func TestReleasedCommands(t *testing.T) {
	app := newApp(&program{})
	s := release.Surface{"warrenctl": release.Flags(app.Flags)}
	s.Commands("warrenctl ", app.Commands)
	for name, code := range map[string]int{"done": codeOK, "failed": codeFailed, "usage": codeUsage, "no": codeNegative, "late": codeTimeout, "interrupted": codeInterrupted, "no command": codeCommandNotFound} {
		s["exit code "+name] = []string{fmt.Sprint(code)}
	}
	for _, name := range topicNames() {
		s["warrenctl help "+name] = nil
	}
	release.Check(t, "warrenctl", s)
}
