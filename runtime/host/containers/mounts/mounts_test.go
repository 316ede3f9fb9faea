package mounts

import (
	"slices"
	"testing"

	"github.com/opencontainers/runtime-spec/specs-go"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/containers/runtimespec"
)

// TestHostPathsFollowUnmounts: a task keeps nothing that the machine has unmounted, but where it may not write, what is mounted later stays away.
func TestHostPathsFollowUnmounts(t *testing.T) {
	dir := t.TempDir()
	mk := &Maker{HostPaths: &HostPaths{Fixed: []string{dir}}}
	task := host.Task{Template: v1.TaskTemplate{Command: []string{"x"}, Mounts: []v1.Mount{{Path: "/a", HostPath: dir}, {Path: "/b", HostPath: dir, ReadOnly: true}}}}
	made := &Set{}
	defer made.Close()
	if err := mk.mountHostPaths(made, task); err != nil {
		t.Fatal(err)
	}
	spec, err := runtimespec.Build(runtimespec.Input{Task: task, Mounts: made.List})
	if err != nil {
		t.Fatal(err)
	}
	for to, want := range map[string][]string{"/a": {"rbind", "rslave", "rw"}, "/b": {"rbind", "rprivate", runtimespec.Access(true)}} {
		i := slices.IndexFunc(spec.Mounts, func(m specs.Mount) bool { return m.Destination == to })
		if got := spec.Mounts[i]; got.Source != dir || !slices.Equal(got.Options, want) {
			t.Errorf("%+v, want %v", got, want)
		}
	}
}
