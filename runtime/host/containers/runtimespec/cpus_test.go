package runtimespec

import (
	"testing"

	"github.com/opencontainers/runtime-spec/specs-go"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host/machine/cgroups"
)

func TestCPUsInVersion2(t *testing.T) {
	can := cgroups.ReadSupport(machineFiles(t, map[string]string{
		"/proc/self/mountinfo": mountedV2, "/sys/fs/cgroup/cgroup.controllers": "cpuset cpu\n"}))
	for shares, weight := range map[int64]string{2: "2", 10: "10", 512: "500", 1024: "1000", 1 << 18: "10000"} {
		var got specs.LinuxResources
		resources(&got, v1.Resources{CPUSet: "1-2", CPUShares: shares, Reservations: v1.ResourceList{CPU: 70}}, can)
		if got.Unified["cpu.weight"] != weight || *got.CPU != (specs.LinuxCPU{Cpus: "1-2"}) {
			t.Errorf("%d shares: %v, %+v", shares, got.Unified, got.CPU)
		}
	}
}

func TestCPUsWithoutControllers(t *testing.T) {
	var got specs.LinuxResources
	var none cgroups.Support
	want := v1.Resources{CPUSet: "0", CPUShares: 512}
	resources(&got, want, none)
	if warnings := none.Ignored(want); got.CPU != nil || len(warnings) != 2 {
		t.Errorf("%+v, %q", got.CPU, warnings)
	}
}
