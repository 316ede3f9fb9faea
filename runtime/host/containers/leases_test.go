package containers

import (
	"crypto/rand"
	"errors"
	"testing"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/containers/lifecycle"
	"warren.io/warren/runtime/host/machine/cgroups"
	"warren.io/warren/runtime/host/volumes/leases"
)

// After a switchover, the new terms and the new writer reach a node together.
func TestStartingWriterIsAwaitedButNotReplaced(t *testing.T) {
	groups, err := cgroups.NewTree("", rand.Text()) // which has no tasks
	if err != nil {
		t.Fatal(err)
	}
	want := &host.Task{Template: v1.TaskTemplate{Mounts: []v1.Mount{{Path: "/data", Volume: "db"}}}}
	starting := lifecycle.ListedTask{Name: "db-1", Want: want, State: host.State{Phase: host.Creating}}
	v := &volumeSupervisor{config: volumeConfig{Groups: groups, Leases: leases.ForDir(t.TempDir()),
		Tasks: func() lifecycle.TaskList { return lifecycle.TaskList{Tasks: []lifecycle.ListedTask{starting}} }}}
	if tasks, err := v.unleasedWriters("db-7", t.TempDir()); len(tasks) > 0 || !errors.Is(err, errWriterStarts) {
		t.Errorf("unleased = %q, %v; want none, and that one starts", tasks, err)
	}
}
