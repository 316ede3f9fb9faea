//go:build e2e

package node

import (
	"os"
	"syscall"
	"testing"

	"warren.io/warren/e2e/artifacts"
	"warren.io/warren/e2e/harness"
)

// TestSignalsThatEndNothing checks SIGPIPE and SIGHUP: systemd takes an end by one of them for a clean exit and would leave the node down.
func TestSignalsThatEndNothing(t *testing.T) {
	t.Parallel()
	w := harness.New(t).Add("a")
	unread, log, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	unread.Close() // each log line hits a broken pipe
	cmd := w.Program(w.Binary("warren"), "run")
	cmd.Stderr = log
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true} // no terminal
	w.StartCommand(cmd)
	log.Close()
	w.AwaitReady()
	for _, s := range []syscall.Signal{syscall.SIGPIPE, syscall.SIGHUP} {
		if err := cmd.Process.Signal(s); err != nil {
			t.Fatal(err)
		}
	}
	w.Ctl("image", "import", artifacts.HelloTar)
	w.Apply(service("web", image), "--wait") // a task's process also starts after those signals
	w.Terminate()
}
