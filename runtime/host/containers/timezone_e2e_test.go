//go:build e2e

package containers

import (
	"os"
	"path/filepath"
	"runtime"
	"testing"

	"github.com/google/go-containerregistry/pkg/v1/mutate"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
)

func TestMountedTimeZoneReplacesNoOther(t *testing.T) {
	const localtime, utc = "/etc/localtime", "/usr/share/zoneinfo/Etc/UTC"
	w, r := emptyHarness(t), newRegistry(t, "", "")
	zone := filepath.Join(w.shared(), "Tokyo")
	must(t, os.WriteFile(zone, []byte("Tokyo"), 0o644))
	w.open()
	img, err := mutate.AppendLayers(variant(t, runtime.GOARCH, "x"),
		layerOf(t, file{utc[1:], []byte("UTC"), 0o644}, file{localtime[1:], []byte(utc), link}))
	must(t, err)
	r.push("debian:1", img)
	config, path, plain := r.task("config", "debian:1", "sleep"), r.task("path", "debian:1", "sleep"), r.task("plain", "debian:1", "sleep")
	config.Sources = []host.Source{delivered("Config", "zone", 1, "zone", "Tokyo")}
	config.Template.Mounts = []v1.Mount{{Config: "zone", Key: "zone", Path: localtime}}
	config.Template.User, config.Template.ReadOnlyRootFilesystem = "7:7", true
	path.Template.Mounts = []v1.Mount{{HostPath: zone, Path: localtime, ReadOnly: true}}
	w.set(config, path, plain)
	for name, want := range map[string]string{"config": "Tokyo", "path": "Tokyo", "plain": "UTC"} {
		pid := w.awaitPhase(name, host.Running).PID
		if got := w.see(name, localtime, utc); got[localtime].Text != want || got[utc].Text != "UTC" {
			t.Errorf("%s has the local time %q, want %q; UTC is %q", name, got[localtime].Text, want, got[utc].Text)
		}
		// Entry points often replace the link, which they could not do to a mount point.
		if _, err := os.Readlink("/proc/" + itoa(pid) + "/root" + localtime); err != nil {
			t.Error(err)
		}
	}
}
