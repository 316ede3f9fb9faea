package runtimespec

import (
	"slices"

	"github.com/opencontainers/runtime-spec/specs-go"

	v1 "warren.io/warren/apis/v1"
)

// ShmPath is the directory with POSIX shared memory.
const ShmPath = "/dev/shm"

// ShareNamespace replaces a namespace of a container by the one at a path, or by that of the node if the path is "".
func ShareNamespace(s *specs.Spec, kind specs.LinuxNamespaceType, path string) {
	s.Linux.Namespaces = slices.DeleteFunc(s.Linux.Namespaces, func(n specs.LinuxNamespace) bool { return n.Type == kind })
	if path != "" {
		s.Linux.Namespaces = append(s.Linux.Namespaces, specs.LinuxNamespace{Type: kind, Path: path})
	}
}

// ShareShm mounts a directory of the node at /dev/shm, unless the task has a mount there. /dev/mqueue needs no such
// help, since each mount of it shows the queues of the IPC namespace.
func ShareShm(s *specs.Spec, t *v1.TaskTemplate, dir string) {
	if slices.ContainsFunc(t.Mounts, func(m v1.Mount) bool { return m.Target() == ShmPath }) {
		return
	}
	shm := Bind(dir, ShmPath, "rw")
	if i := slices.IndexFunc(s.Mounts, func(m specs.Mount) bool { return m.Destination == ShmPath }); i >= 0 {
		s.Mounts[i] = shm
	} else {
		s.Mounts = append(s.Mounts, shm)
	}
}
