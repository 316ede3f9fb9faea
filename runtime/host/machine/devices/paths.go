package devices

import (
	"cmp"
	"context"
	"fmt"
	"path/filepath"
	"slices"

	"github.com/containerd/containerd/v2/pkg/oci"
	"github.com/opencontainers/runtime-spec/specs-go"
)

// declaredPathAnnotation, followed by a class, has the node's path of a device that was requested at another one.
const declaredPathAnnotation = "warren.io/device:"

// targetOf returns the path that a request asks for, or "" if it has none or a mount is in the way.
// A device node in a mount would be a file of the machine, and with its /dev, runc makes none at all.
func targetOf(s *specs.Spec, requested string) string {
	if requested == "" || isBound(s, filepath.Clean(requested)) || isBound(s, "/dev") {
		return ""
	}
	return filepath.Clean(requested)
}

// pathsOf returns where a container has a declared device, the main path first.
// The device also stays at the node's path, unless that is among the targets of the container's devices.
func pathsOf(declared, target string, targets []string) []string {
	if target != "" && !overlapsAny(declared, targets) {
		return []string{target, declared}
	}
	return []string{cmp.Or(target, declared)}
}

func overlapsAny(path string, others []string) bool {
	return slices.ContainsFunc(others, func(other string) bool {
		return other != "" && (isWithin(path, other) || isWithin(other, path))
	})
}

// findTargets returns the target of each device, and fails if two devices would be at one path.
func findTargets(s *specs.Spec, given []Device) (targets []string, err error) {
	for _, d := range given {
		targets = append(targets, targetOf(s, d.requestedPath))
	}
	for i, d := range given {
		path := cmp.Or(targets[i], d.Path)
		if path != "" && overlapsAny(path, slices.Concat(targets[:i], targets[i+1:])) {
			return nil, fmt.Errorf("device %s (%s) is in the way of another device's path; give each its own path",
				path, d.Class)
		}
	}
	return targets, nil
}

// nodesAt returns the nodes of a device or a directory, at each of these paths. They belong to the user of the task.
func nodesAt(ctx context.Context, id string, paths []string, user specs.User) ([]specs.LinuxDevice, error) {
	found := specs.Spec{Linux: &specs.Linux{Resources: &specs.LinuxResources{}}}
	for _, path := range paths {
		if err := oci.WithDevices(id, path, "rwm")(ctx, nil, nil, &found); err != nil {
			return nil, err
		}
	}
	nodes := found.Linux.Devices
	for i := range nodes {
		nodes[i].UID = &user.UID
		if user.UID != 0 { // root may become a user who relies on the device's group, such as dialout
			nodes[i].GID = &user.GID
		}
	}
	return nodes, nil
}

func ruleFor(node specs.LinuxDevice, access string) specs.LinuxDeviceCgroup {
	return specs.LinuxDeviceCgroup{Allow: true, Type: node.Type, Major: &node.Major, Minor: &node.Minor, Access: access}
}

// isHidden reports whether a mount keeps a device from the path that was asked for.
func isHidden(s *specs.Spec, requested, id string) bool {
	if requested == "" || targetOf(s, requested) != "" {
		return false
	}
	onMachine, _ := filepath.EvalSymlinks(requested) // such as a link that udev has made
	return onMachine != id
}
