package devices

import (
	"errors"
	"os"
	"path/filepath"
	"slices"

	"github.com/opencontainers/cgroups"
	_ "github.com/opencontainers/cgroups/devices" // sets cgroups.DevicesSetV1 and DevicesSetV2
	"github.com/opencontainers/cgroups/devices/config"
	"github.com/opencontainers/runtime-spec/specs-go"

	"warren.io/warren/runtime/host/machine/proc"
)

// SetAccess replaces the rules of a running container, which runc update cannot do. dirs are those of its cgroup.
func SetAccess(dirs []string, rules []specs.LinuxDeviceCgroup) error {
	var all []*config.Rule
	for _, r := range rules {
		kind := config.WildcardDevice
		if r.Type != "" {
			kind = config.Type(r.Type[0])
		}
		if kind == config.WildcardDevice && r.Allow {
			return nil // it is privileged
		}
		all = append(all, &config.Rule{Type: kind, Allow: r.Allow, Permissions: config.Permissions(r.Access),
			Major: valueOr(r.Major, config.Wildcard), Minor: valueOr(r.Minor, config.Wildcard)})
	}
	return setRules(dirs, append(all, runcRules()...))
}

// runcRules returns the rules that runc adds to those of every container.
func runcRules() []*config.Rule {
	allow := func(kind config.Type, major, minor int64, access config.Permissions) *config.Rule {
		return &config.Rule{Type: kind, Major: major, Minor: minor, Permissions: access, Allow: true}
	}
	const char, block, every = config.CharDevice, config.BlockDevice, config.Wildcard
	return []*config.Rule{
		allow(char, every, every, "m"),
		allow(block, every, every, "m"),
		allow(char, 1, 3, "rwm"),       // null
		allow(char, 1, 5, "rwm"),       // zero
		allow(char, 1, 7, "rwm"),       // full
		allow(char, 1, 8, "rwm"),       // random
		allow(char, 1, 9, "rwm"),       // urandom
		allow(char, 5, 0, "rwm"),       // tty
		allow(char, 5, 2, "rwm"),       // ptmx
		allow(char, 10, 200, "rwm"),    // net/tun
		allow(char, 136, every, "rwm"), // pts
	}
}

func setRules(dirs []string, rules []*config.Rule) error {
	with := func(file string) int {
		return slices.IndexFunc(dirs, func(dir string) bool {
			_, err := os.Stat(filepath.Join(dir, file))
			return err == nil
		})
	}
	resources := &cgroups.Resources{Devices: rules}
	if i := with("devices.list"); i >= 0 {
		return cgroups.DevicesSetV1(dirs[i], resources)
	}
	i := with("cgroup.controllers")
	if i < 0 {
		return errors.New("the task has no cgroup for devices")
	}
	// The library lifts this limit for its eBPF program, and later tasks would inherit that.
	return proc.WithoutMemlockLimit(func() error { return cgroups.DevicesSetV2(dirs[i], resources) })
}
