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
	"warren.io/warren/e2e/harness"
)

// onBoard makes warren see a board with a serial number and no network interfaces, in a mount namespace of its own.
func onBoard(w *harness.Node, serial string) {
	w.T.Helper()
	dir := w.T.TempDir()
	write(w.T, filepath.Join(dir, "firmware/devicetree/base/serial-number"), serial)
	script := fmt.Sprintf(`#!/bin/sh
exec unshare --mount --propagation slave sh -ec '
mount -n --bind %s/firmware /sys/firmware
mount -n -t tmpfs none /sys/class/net
exec "$0" "$@"' %s "$@"
`, dir, w.Cluster.Binary("warren"))
	// Another process writes it, since a fork of this one would keep the file busy.
	if r := w.Run(script, "sh", "-c", `cat >"$0" && chmod +x "$0"`, filepath.Join(dir, "warren")); r.Code != 0 {
		w.T.Fatal(r.Stderr)
	}
	harness.Must(w.T, os.Symlink(w.Cluster.Binary("warrenctl"), filepath.Join(dir, "warrenctl")))
	w.BinDir = dir
}

// TestImageForManySites boots the disk of a kiosk on other boards: as it is, and prepared as the help says.
func TestImageForManySites(t *testing.T) {
	t.Parallel()
	const warning = "was set up on other hardware"
	w := harness.New(t).Add("a")
	images, manifests := t.TempDir(), t.TempDir()
	writeArchive(t, filepath.Join(images, "till.tar"), "warren.io/till:1", helloImage(t, "till", ""))
	write(t, filepath.Join(manifests, "till.yaml"), service("till", "image: warren.io/till:1"))
	boot := func(serial string, warns bool) (cluster string) {
		t.Helper()
		w.CutPower()
		onBoard(w, serial)
		w.StartAlone("--images", images, "--manifests", manifests)
		w.AwaitReady()
		w.AwaitTask("till", "runs", ready)
		w.Await("the condition", func() bool {
			c := harness.First[v1.Node](w, "nodes").Status.Conditions.Find(v1.ConditionSameHardware)
			return (c.Status == meta.False) == warns
		})
		for _, out := range []string{w.Warren("check").Out, w.Try("why", "node/n1").Out} {
			if strings.Contains(out, warning) != warns {
				t.Errorf("on board %s, want warning = %t:\n%s", serial, warns, out)
			}
		}
		cluster = harness.First[v1.Cluster](w, "clusters").Spec.ID
		w.Warren("stop", "--tasks").Want(0, "")
		return cluster
	}
	original := boot("1", false)
	boot("2", true)
	w.AwaitLog(warning)
	contains(t, "recover", w.Warren("recover", "--accept-hardware").Stderr, "now belongs on this machine")
	if got := boot("2", false); got != original {
		t.Errorf("cluster = %s on accepted hardware, want %s", got, original)
	}

	w.Warren("reset", "--yes", "--yes-lose-volumes").Want(0, "")
	if left, _ := os.ReadDir(w.DataDir); len(left) > 0 {
		t.Errorf("the image still has %v", left)
	}
	if boot("3", false) == original {
		t.Error("a site has the cluster of the image")
	}
}
