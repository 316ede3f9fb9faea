package containers

import (
	"testing"

	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/containers/lifecycle"
)

// The sidecar of a job's task outlasts the task, and a move must not take the data for still meanwhile.
func TestEndedContainerUsesVolumesUntilItHasStopped(t *testing.T) {
	for phase, want := range map[host.Phase]bool{host.Stopping: true, host.Exited: false} {
		task := lifecycle.ListedTask{Want: &host.Task{UID: 1, Ended: true}, State: host.State{UID: 1, Phase: phase}}
		if volumeInUse(lifecycle.TaskList{Tasks: []lifecycle.ListedTask{task}, Complete: true}, "data") != want {
			t.Errorf("%s: in use is not %t", phase, want)
		}
	}
}
