package tasks

import (
	"bytes"
	"os"
	"testing"

	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/runtime/host"
)

func TestColours(t *testing.T) {
	var out bytes.Buffer
	o := newLogOutput(&ctl.Program{Out: &out, Err: &out, Getenv: os.Getenv}, false)
	o.prefix, o.colours = true, true
	for _, task := range []string{"a", "b", "a"} {
		o.writeLine(task, host.LogLine{Text: "x"})
	}
	o.close()
	if got, want := out.String(), "\x1b[36ma |\x1b[0m x\n\x1b[33mb |\x1b[0m x\n\x1b[36ma |\x1b[0m x\n"; got != want {
		t.Errorf("%q", got)
	}
}
