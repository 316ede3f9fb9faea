//go:build e2e

package node

import (
	"os"
	"strings"

	v1 "warren.io/warren/apis/v1"
)

// checkDiskLimit writes more than a task may have. The task is stopped, says why, and starts again without those files.
func checkDiskLimit(s *fieldCheck) {
	name := s.task.Metadata.Name
	contains(s.T, "description", s.w.Ctl("describe", "task/"+name), "disk 8Mi")
	if err := os.WriteFile(s.path("/tmp/few"), make([]byte, 4<<20), 0o600); err != nil {
		s.Fatal(err)
	}
	if err := os.WriteFile(s.path("/tmp/many"), make([]byte, 6<<20), 0o600); err != nil {
		s.Fatal(err)
	}
	again := s.w.AwaitTask("disk", "is started again", func(t v1.Task) bool { return ready(t) && t.Status.Restarts == 1 })
	s.equal("name of the task", again.Metadata.Name, name)
	s.equal("reason of the end", again.Status.ExitReason, "DiskLimit")
	s.task = again
	for _, file := range []string{"/tmp/few", "/tmp/many"} {
		if _, err := os.Stat(s.path(file)); !os.IsNotExist(err) {
			s.Errorf("%s is there after the next start: %v", file, err)
		}
	}
	contains(s.T, "why", s.w.Ctl("why", "task/"+name), "it was stopped for exceeding its disk limit of 8Mi")
	s.w.Await("an event tells it", func() bool {
		return strings.Contains(s.w.Ctl("events", "--for", "task/"+name), "its own files and logs take up more than its limit of 8Mi")
	})
	contains(s.T, "description", s.w.Ctl("describe", "task/"+name), "DiskLimit")
}
