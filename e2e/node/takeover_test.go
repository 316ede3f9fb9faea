//go:build e2e

package node

import (
	"path/filepath"
	"strings"
	"testing"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/artifacts"
	"warren.io/warren/e2e/harness"
)

// TestKioskTakesOverAndKeepsData follows the advice of two refusals: from a bundle to a kiosk's directory, and then to a renamed volume.
func TestKioskTakesOverAndKeepsData(t *testing.T) {
	t.Parallel()
	const project = "name: shop\nservices: {web: {image: 'warren.io/hello:1', restart: always, command: [-rows, /data/rows], " +
		"volumes: ['./uploads:/data']}}\n"
	dir, kiosk, w := t.TempDir(), t.TempDir(), harness.New(t).Add("a")
	w.StartAlone("--manifests", kiosk)
	w.AwaitCtl("image", "import", artifacts.HelloTar)
	key, file := acceptBundles(w), filepath.Join(t.TempDir(), "site.bundle")
	write(t, filepath.Join(dir, "compose.yaml"), project)
	w.Ctl("bundle", "create", "-f", dir, "--key", key, "--allow-missing", "-o", file)
	w.Ctl("bundle", "apply", file)
	first := w.AwaitTask("shop-web", "runs", ready)
	addRow(w, first)
	says := func(text string) {
		w.Await("the kiosk says "+text, func() bool { return strings.Contains(w.Ctl("get", "sets", "-o", "wide"), text) })
	}

	write(t, filepath.Join(kiosk, "compose.yaml"), project)
	says("warrenctl delete bundle/site")
	w.Ctl("delete", "bundle/site")
	w.Await("the kiosk has the service", func() bool { return w.Service("shop-web").Metadata.Labels["warren.io/set"] == "manifests" })
	w.Ctl("wait", "set/manifests", "--for", "condition=Healthy")
	if now := w.AwaitTask("shop-web", "runs", ready); now.Metadata.UID != first.Metadata.UID {
		t.Errorf("%s was replaced by %s", first.Metadata.Name, now.Metadata.Name)
	}

	write(t, filepath.Join(kiosk, "compose.yaml"), strings.Replace(project, "uploads", "media", 1))
	says("leaves the data in volume shop-dir-uploads behind")
	archive := filepath.Join(t.TempDir(), "data.tar")
	w.Ctl("volume", "export", "shop-dir-uploads", "-o", archive)
	w.Ctl("volume", "import", "shop-dir-media", archive)
	moved := w.AwaitTask("shop-web", "has the new volume", func(x v1.Task) bool {
		return ready(x) && x.Spec.Mounts[0].Volume == "shop-dir-media"
	})
	w.Await("it has its row", func() bool { return countRows(w, moved) == "1" }) // without a check, it is ready before it listens
}
