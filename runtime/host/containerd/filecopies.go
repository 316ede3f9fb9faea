package containerd

import (
	"fmt"
	"path/filepath"

	"github.com/opencontainers/runtime-spec/specs-go"

	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/containerd/internal/programs"
)

// With CVE-2026-64600, whoever can read a file on XFS and write to that file system can alter the file. So of the files
// that a task gets without any permission, it sees only copies in the run directory.

// copySharedFiles gives a container its own init and time zone, if it mounts them.
func (h *Host) copySharedFiles(t host.Task, s *specs.Spec) error {
	isTimeZone := map[string]bool{}
	for i := range t.Template.Mounts {
		m := &t.Template.Mounts[i]
		isTimeZone[m.Target()] = m.ReadsTimeZone()
	}
	for i := range s.Mounts {
		m := &s.Mounts[i]
		if m.Source != h.programs.Init && !isTimeZone[m.Destination] {
			continue
		}
		own := filepath.Join(h.paths.TaskFiles(t.Name), fmt.Sprint("copy-", i))
		if err := programs.CopyUnshared(m.Source, own); err != nil {
			return fmt.Errorf("copy %s for the task: %w", m.Source, err)
		}
		m.Source = own
	}
	return nil
}
