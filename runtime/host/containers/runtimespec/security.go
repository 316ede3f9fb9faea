package runtimespec

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"sync"

	"github.com/containerd/containerd/v2/contrib/seccomp"
	"github.com/containerd/containerd/v2/pkg/cap"
	"github.com/containerd/containerd/v2/pkg/oci"
	"github.com/opencontainers/runtime-spec/specs-go"
	"golang.org/x/sys/unix"

	v1 "warren.io/warren/apis/v1"
)

// security writes the sysctls, terminal and privileges of a task, and the system calls that follow from them.
func security(ctx context.Context, s *specs.Spec, in Input) error {
	t := &in.Task.Template
	for name, value := range t.Sysctls {
		s.Linux.Sysctl[name] = string(value)
	}
	if t.HostNetwork { // whose settings stay as they are
		s.Linux.Namespaces = slices.DeleteFunc(s.Linux.Namespaces, func(n specs.LinuxNamespace) bool { return n.Type == specs.NetworkNamespace })
		maps.DeleteFunc(s.Linux.Sysctl, func(name, _ string) bool { return strings.HasPrefix(name, "net.") })
	}
	if s.Process.Terminal = t.TTY; t.TTY && !slices.ContainsFunc(s.Process.Env, func(e string) bool { return strings.HasPrefix(e, "TERM=") }) {
		s.Process.Env = append(s.Process.Env, "TERM=xterm")
	}
	if t.Privileged {
		s.Process.NoNewPrivileges = false
		return oci.Compose(oci.WithPrivileged, oci.WithAllDevicesAllowed, oci.WithHostDevices)(ctx, nil, nil, s)
	}
	if err := capabilities(s.Process.Capabilities, t.Capabilities); err != nil {
		return err
	}
	s.Linux.Seccomp = seccompProfile(s)
	unmaskMounts(s)
	return allowDevices(s.Linux.Resources, t.DeviceCgroupRules)
}

// capabilities writes those that root has and other users may reach. As in Docker they are never inherited: a program that root starts as another
// user has none.
func capabilities(c *specs.LinuxCapabilities, want v1.Capabilities) error {
	if len(want.Add)+len(want.Drop) == 0 {
		return nil
	}
	own, err := cap.Current()
	if err != nil {
		return fmt.Errorf("read capabilities: %w", err)
	}
	all := want.Of(c.Bounding, own)
	for _, name := range all {
		if !slices.Contains(own, name) {
			return fmt.Errorf("%w: capabilities: this node cannot grant %s, which warren itself lacks there", errInvalid, name)
		}
	}
	*c = specs.LinuxCapabilities{Bounding: all, Effective: all, Permitted: all}
	return nil
}

// seccompProfile returns Docker's default profile. runc compiles it at each start, in a time that grows with the square of its length, and it has all
// rules for each architecture: the one that this kernel cannot run is left out. On two cores that is a tenth of all the work of a start.
func seccompProfile(s *specs.Spec) *specs.LinuxSeccomp {
	p := seccomp.DefaultProfile(s)
	if !x32() {
		p.Architectures = slices.DeleteFunc(p.Architectures, func(a specs.Arch) bool { return a == specs.ArchX32 })
	}
	return p
}

// x32 reports whether this kernel has the x32 system calls. Most are built without. It tries getpid, but not where this process has a seccomp
// profile itself, which may kill whoever tries.
var x32 = sync.OnceValue(func() bool {
	const bit, getpid = 0x40000000, 39
	if runtime.GOARCH != "amd64" {
		return false
	}
	mode, err := unix.PrctlRetInt(unix.PR_GET_SECCOMP, 0, 0, 0, 0)
	if err != nil || mode != 0 {
		return true
	}
	_, _, errno := unix.RawSyscall(bit|getpid, 0, 0, 0)
	return !errors.Is(errno, unix.ENOSYS)
})

// sysctlFailed matches how runc ends when it cannot open or write the file of a sysctl.
var sysctlFailed = regexp.MustCompile(`sysctl .*proc/\./sys/([^ :]+): (.+)$`)

// SysctlError returns the error for a start that failed because of a sysctl, or nil if text says something else.
func SysctlError(text string) error {
	found := sysctlFailed.FindStringSubmatch(text)
	if found == nil {
		return nil
	}
	name, cause := strings.ReplaceAll(found[1], "/", "."), found[2]
	switch {
	case strings.HasSuffix(cause, "no such file or directory"), strings.HasSuffix(cause, "permission denied"):
		return fmt.Errorf("%w: sysctls: the kernel of this node has %s for the whole node only, or not at all, so a task cannot set it", errInvalid, name)
	case strings.HasSuffix(cause, "invalid argument"):
		return fmt.Errorf("%w: sysctls: the kernel does not accept this value of %s", errInvalid, name)
	}
	return nil
}
