package runtimespec

import (
	"context"
	"errors"
	"runtime"
	"slices"
	"testing"

	"github.com/containerd/containerd/v2/core/containers"
	"github.com/containerd/containerd/v2/pkg/namespaces"
	"github.com/containerd/containerd/v2/pkg/oci"
	"github.com/opencontainers/runtime-spec/specs-go"
)

func TestSystemCallsOfTheArchitecturesThatTheKernelHas(t *testing.T) {
	s, err := oci.GenerateSpec(namespaces.WithNamespace(context.Background(), "test"), nil, &containers.Container{ID: "x"})
	if err != nil {
		t.Fatal(err)
	}
	got := seccompProfile(s).Architectures
	if runtime.GOARCH != "amd64" {
		return
	}
	for arch, want := range map[specs.Arch]bool{specs.ArchX86_64: true, specs.ArchX86: true, specs.ArchX32: x32()} {
		if slices.Contains(got, arch) != want {
			t.Errorf("%s is in the profile: %t, want %t", arch, !want, want)
		}
	}
}

func TestSysctlErrors(t *testing.T) {
	for text, want := range map[string]string{
		"exec failed: x": "",
		"container init: open sysctl net.core.rmem_max file: unsafe procfs detected: openat2 fsmount:fscontext:proc/./sys/net/core/rmem_max: no such file or directory": "invalid task: " +
			"sysctls: the kernel of this node has net.core.rmem_max for the whole node only, or not at all, so a task cannot set it",
		`failed to write sysctl net.core.somaxconn = "many": write fsmount:fscontext:proc/./sys/net/core/somaxconn: invalid argument`: "invalid task: sysctls: the kernel does not accept this value of net.core.somaxconn",
	} {
		err := SysctlError(text)
		if got := ""; err != nil {
			got = err.Error()
			if got != want || !errors.Is(err, errInvalid) {
				t.Errorf("%q, want %q", got, want)
			}
		} else if want != got {
			t.Errorf("no error for %q", text)
		}
	}
}
