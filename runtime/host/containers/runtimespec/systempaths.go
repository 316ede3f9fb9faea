package runtimespec

import (
	"fmt"
	"os"
	"path"
	"slices"
	"strings"

	"github.com/opencontainers/runtime-spec/specs-go"
)

const consolePath = "/dev/console"

// isWithin reports whether a clean path is dir, or lies below it.
func isWithin(name, dir string) bool { return strings.HasPrefix(name+"/", dir+"/") }

// indexOfMount returns which mount is at a path, or -1.
func indexOfMount(all []specs.Mount, at string) int {
	return slices.IndexFunc(all, func(m specs.Mount) bool { return m.Destination == at })
}

// bindsDev reports whether a container has a host path in place of its own /dev. runc then makes no device nodes.
func bindsDev(all []specs.Mount) bool {
	i := indexOfMount(all, "/dev")
	return i >= 0 && all[i].Type == "bind"
}

// consoleMounts hides the machine's console from runc, which opens that path before it mounts a terminal there.
func consoleMounts(in Input) []specs.Mount {
	if in.Task.Template.TTY && bindsDev(in.Mounts) {
		return []specs.Mount{Bind(os.DevNull, consolePath, "rw")}
	}
	return nil
}

// checkMountsInDev fails if runc would create a mount point in the machine's /dev. The mounts are sorted.
func checkMountsInDev(all []specs.Mount) error {
	if !bindsDev(all) {
		return nil
	}
	dev := all[indexOfMount(all, "/dev")].Source
	for i, m := range all {
		rest, inDev := strings.CutPrefix(m.Destination, "/dev/")
		inOtherMount := slices.ContainsFunc(all[:i], func(outer specs.Mount) bool {
			return isWithin(m.Destination, outer.Destination) && !isWithin(outer.Source, dev)
		})
		if !inDev || inOtherMount {
			continue
		}
		if _, err := os.Stat(path.Join(dev, rest)); err != nil {
			return fmt.Errorf("cannot mount %s: the task's /dev is the hostPath %s, which has no %s; "+
				"create that on the node, or use another path", m.Destination, dev, rest)
		}
	}
	return nil
}

// unmaskMounts shows what a task mounts in a masked directory like /sys/firmware. The rest of it stays hidden.
func unmaskMounts(s *specs.Spec) {
	var masked []string
	for _, dir := range s.Linux.MaskedPaths {
		first := slices.IndexFunc(s.Mounts, func(m specs.Mount) bool { return isWithin(m.Destination, dir) })
		if first < 0 {
			masked = append(masked, dir)
		} else if s.Mounts[first].Destination != dir {
			empty := specs.Mount{Destination: dir, Type: "tmpfs", Source: "tmpfs", Options: []string{"ro"}}
			s.Mounts = slices.Insert(s.Mounts, first, empty)
		}
	}
	s.Linux.MaskedPaths = masked
}
