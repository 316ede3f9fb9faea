//go:build e2e

package node

import (
	"strings"
	"testing"

	"warren.io/warren/e2e/artifacts"
	"warren.io/warren/e2e/harness"
)

// TestWaitForTheNode returns when commands work, and otherwise says why not.
func TestWaitForTheNode(t *testing.T) {
	t.Parallel()
	w := newTestNode(t)
	wait := append([]string{"wait"}, w.dirFlags()...)
	if r := w.run("", artifacts.Warren, append(wait, "--timeout", "200ms")...); r.code != 1 || !strings.Contains(r.err, "has not started yet") {
		t.Errorf("without a node: %+v", r)
	}
	const noProcess = "MAINPID=2147483647" // above the kernel's limit
	if r := w.run("", "env", append([]string{noProcess, artifacts.Warren}, wait...)...); r.code != 1 || !strings.Contains(r.err, "has exited") {
		t.Errorf("after the node has exited: %+v", r)
	}
	w.start()
	if r := w.run("", artifacts.Warren, append(wait, "--timeout", harness.Timeout.String())...); r.code != 0 {
		t.Fatalf("%+v", r)
	}
	w.Ctl("image", "import", artifacts.HelloTar)
}
