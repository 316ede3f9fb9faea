package warrenctl

import (
	"bufio"
	"bytes"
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

// hungUp is what is written to a terminal at last.
const hungUp = "\x00"

// sitDown gives a warrenctl a terminal for its errors, and its input and output too if they go nowhere else. What is shown there is
// written to a buffer; all of it when end returns.
func sitDown(p *ctl.Program, ts *testscript.TestScript, to io.Writer, in, out bool) (end func()) {
	master, err := os.OpenFile("/dev/ptmx", os.O_RDWR|syscall.O_NOCTTY, 0)
	ts.Check(err)
	n, err := unix.IoctlGetUint32(int(master.Fd()), unix.TIOCGPTN)
	ts.Check(err)
	ts.Check(unix.IoctlSetPointerInt(int(master.Fd()), unix.TIOCSPTLCK, 0))
	tty, err := os.OpenFile(fmt.Sprintf("/dev/pts/%d", n), os.O_RDWR|syscall.O_NOCTTY, 0)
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
