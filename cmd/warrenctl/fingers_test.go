package warrenctl

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/rogpeppe/go-internal/testscript"
	"golang.org/x/sys/unix"

	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/markdown"
)

// inTerminal is set in scripts whose commands are typed in a terminal.
const inTerminal = "TERMINAL"

// What fingers type that know kubectl and docker does the same in a terminal as without one, where TestScripts types it.
func TestFingersInATerminal(t *testing.T) {
	p := scripts()
	p.Files = []string{"testdata/fingers.txtar"}
	p.Setup = func(env *testscript.Env) error {
		env.Setenv(inTerminal, "1")
		return setup(env)
	}
	testscript.Run(t, p)
}

// What is nothing for a terminal is said so, and what to do instead.
func TestArchiveForATerminal(t *testing.T) {
	p := scripts()
	file := filepath.Join(t.TempDir(), "archive.txtar")
	script := "env " + inTerminal + "=1\nput cluster.json\nexits 2 cp web-1-1:/etc -\nstdout 'archive to a terminal\\ntry: warrenctl cp web-1-1:/etc - . tar t'\n"
	if err := os.WriteFile(file, []byte(script), 0o600); err != nil {
		t.Fatal(err)
	}
	p.Files = []string{file}
	testscript.Run(t, p)
}

// A topic takes the width of a terminal up to a limit, and is bold only there.
func TestTopicStyle(t *testing.T) {
	master, tty, err := openTerminal()
	if err != nil {
		t.Fatal(err)
	}
	defer master.Close()
	defer tty.Close()
	for _, c := range []struct {
		out     io.Writer
		columns uint16
		env     map[string]string
		want    markdown.Style
	}{
		{tty, 72, nil, markdown.Style{Width: 72, Bold: true}},
		{tty, 200, nil, markdown.Style{Width: 100, Bold: true}},
		{tty, 0, nil, markdown.Style{Width: 100, Bold: true}},
		{tty, 72, map[string]string{"NO_COLOR": "1"}, markdown.Style{Width: 72}},
		{tty, 72, map[string]string{"TERM": "dumb"}, markdown.Style{Width: 72}},
		{io.Discard, 72, nil, markdown.Style{Width: 100}},
	} {
		if err := unix.IoctlSetWinsize(int(tty.Fd()), unix.TIOCSWINSZ, &unix.Winsize{Col: c.columns}); err != nil {
			t.Fatal(err)
		}
		p := &ctl.Program{Out: c.out, Getenv: func(name string) string { return c.env[name] }}
		p.GuardOutput()
		if got := topicStyle(p); got != c.want {
			t.Errorf("%T with %d columns and %v: got %+v, want %+v", c.out, c.columns, c.env, got, c.want)
		}
	}
}

// openTerminal returns both ends of a new pseudo-terminal.
func openTerminal() (master, tty *os.File, err error) {
	master, err = os.OpenFile("/dev/ptmx", os.O_RDWR|syscall.O_NOCTTY, 0)
	if err != nil {
		return nil, nil, err
	}
	n, err := unix.IoctlGetUint32(int(master.Fd()), unix.TIOCGPTN)
	if err := errors.Join(err, unix.IoctlSetPointerInt(int(master.Fd()), unix.TIOCSPTLCK, 0)); err != nil {
		return nil, nil, err
	}
	tty, err = os.OpenFile(fmt.Sprintf("/dev/pts/%d", n), os.O_RDWR|syscall.O_NOCTTY, 0)
	return master, tty, err
}

// hungUp is what is written to a terminal at last.
const hungUp = "\x00"

// sitDown gives a warrenctl a terminal for its errors, and its input and output too if they go nowhere else. What is shown there is
// written to a buffer; all of it when end returns.
func sitDown(p *ctl.Program, ts *testscript.TestScript, to io.Writer, in, out bool) (end func()) {
	master, tty, err := openTerminal()
	ts.Check(err)
	if in {
		p.In = tty
	}
	if out {
		p.Out = tty
	} else {
		to = io.Discard
	}
	p.Err, p.Interactive = tty, true
	shown := make(chan struct{})
	go func() {
		defer close(shown)
		for r := bufio.NewReader(master); ; {
			line, err := r.ReadBytes('\n')
			line, over := bytes.CutSuffix(line, []byte(hungUp+"\r\n"))
			_, _ = to.Write([]byte(strings.ReplaceAll(string(line), "\r\n", "\n")))
			if over || err != nil {
				return
			}
		}
	}()
	return func() {
		_, _ = tty.WriteString(hungUp + "\n")
		<-shown
		_, _ = master.Close(), tty.Close()
	}
}
