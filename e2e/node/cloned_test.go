//go:build e2e

package node

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/artifacts"
)

// onBoard makes warren see a board with a serial number and no network interfaces, in a mount namespace of its own.
func (w *testNode) onBoard(serial string) {
	w.T.Helper()
	dir := w.T.TempDir()
	write(w.T, filepath.Join(dir, "firmware/devicetree/base/serial-number"), serial)
	script := fmt.Sprintf(`#!/bin/sh
exec unshare --mount --propagation slave sh -ec '
mount -n --bind %s/firmware /sys/firmware
mount -n -t tmpfs none /sys/class/net
exec "$0" "$@"' %s "$@"
`, dir, artifacts.Warren)
	// Another process writes it, since a fork of this one would keep the file busy.
	if r := w.run(script, "sh", "-c", `cat >"$0" && chmod +x "$0"`, filepath.Join(dir, "warren")); r.code != 0 {
		w.T.Fatal(r.err)
	}
	w.succeeds(os.Symlink(artifacts.Warrenctl, filepath.Join(dir, "warrenctl")))
	w.BinDir = dir
}

// TestImageForManySites boots the disk of a kiosk on other boards: as it is, and prepared as the help says.
func TestImageForManySites(t *testing.T) {
	t.Parallel()
	const warning = "was set up on other hardware"
	w := newTestNode(t)
	images, manifests := t.TempDir(), t.TempDir()
	writeArchive(t, filepath.Join(images, "till.tar"), "warren.io/till:1", helloImage(t, "till", ""))
	write(t, filepath.Join(manifests, "till.yaml"), service("till", "image: warren.io/till:1"))
	warren := func(args ...string) result { return w.run("", w.Binary("warren"), args...) }
	boot := func(serial string, warns bool) (cluster string) {
		t.Helper()
		w.succeeds(w.Reboot())
		w.onBoard(serial)
		w.start("--images", images, "--manifests", manifests)
		w.ready()
		w.awaitTask("till", "runs", ready)
		w.Await("the condition", func() bool {
			c := only[v1.Node](w, "nodes").Status.Conditions.Find(v1.ConditionSameHardware)
			return (c.Status == meta.False) == warns
		})
		for _, out := range []string{warren("check").out, w.try("why", "node/n1").out} {
			if strings.Contains(out, warning) != warns {
				t.Errorf("on board %s, want warning = %t:\n%s", serial, warns, out)
			}
		}
		cluster = only[v1.Cluster](w, "clusters").Spec.ID
		w.warrenExits(0, "stop", "--tasks")
		return cluster
	}
	original := boot("1", false)
	boot("2", true)
	w.awaitLog(warning)
	contains(t, "recover", warren("recover", "--accept-hardware").err, "now belongs on this machine")
	if got := boot("2", false); got != original {
		t.Errorf("cluster = %s on accepted hardware, want %s", got, original)
	}

	w.warrenExits(0, "reset", "--yes", "--yes-lose-volumes")
	if left, _ := os.ReadDir(w.DataDir); len(left) > 0 {
		t.Errorf("the image still has %v", left)
	}
	if boot("3", false) == original {
		t.Error("a site has the cluster of the image")
	}
}
