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
	w := harness.New(t).Add("a")
	wait := append([]string{"wait"}, dirFlags(w)...)
	if r := w.Warren(append(wait, "--timeout", "200ms")...); r.Code != 1 || !strings.Contains(r.Stderr, "has not started yet") {
		t.Errorf("without a node: %+v", r)
	}
	const noProcess = "MAINPID=2147483647" // above the kernel's limit
	if r := w.Run("", "env", append([]string{noProcess, w.Binary("warren")}, wait...)...); r.Code != 1 || !strings.Contains(r.Stderr, "has exited") {
		t.Errorf("after the node has exited: %+v", r)
	}
	w.StartAlone()
	if r := w.Warren(append(wait, "--timeout", harness.Timeout.String())...); r.Code != 0 {
		t.Fatalf("%+v", r)
	}
	w.Ctl("image", "import", artifacts.HelloTar)
}
