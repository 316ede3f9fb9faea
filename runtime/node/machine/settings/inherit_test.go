package settings

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/cluster/membership"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/policy/nodesettings"
)

func TestInheritedSettingsAreTheMachines(t *testing.T) {
	k := &Keeper{DataDir: t.TempDir(), Local: v1.NodeSettings{HostPaths: []string{"/image"}, PullParallel: 1}}
	const inherited = `{"locked": ["device"], "values": [{"name": "allow-host-path", "value": "/old"},
		{"name": "pull-parallel", "value": "2"}, {"name": "eviction", "value": "off"}]}`
	if err := os.WriteFile(filepath.Join(k.DataDir, membership.InheritedFile), []byte(inherited), 0o600); err != nil {
		t.Fatal(err)
	}
	k.Load()
	k.Declare(nodesettings.Values(v1.NodeSettings{Devices: []string{"a=/dev/a"}, Eviction: v1.EvictionModeAuto}, "cluster"), host.Source{})
	want := v1.NodeSettings{HostPaths: []string{"/old", "/image"}, PullParallel: 1, Eviction: v1.EvictionModeOff}
	if got := k.Status().Values; !slices.Equal(got, nodesettings.Values(want, nodesettings.Machine)) {
		t.Errorf("settings = %v, want %+v", got, want)
	}
}
