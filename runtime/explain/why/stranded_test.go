package why

import (
	"strings"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

// failedOverJob stores a job whose task has written the volume db on n1, before n2 took over with a copy.
func (r *rig) failedOverJob(copied time.Time, st v1.TaskStatus) { r.failedOverJobOn("n2", copied, st) }

// failedOverJobOn is failedOverJob with the node on which the volume is now.
func (r *rig) failedOverJobOn(node string, copied time.Time, st v1.TaskStatus) {
	r.current("n1", v1.NodeDown)
	r.current("n2", v1.NodeReady)
	v := meta.New[v1.Volume]("db")
	v.SetDefaults()
	v.Status.Node, v.Status.Made = node, true
	v.Status.Standby.Failover = v1.VolumeFailover{Turn: 1000, From: "n1", Time: copied.Add(time.Minute), CopyTime: copied}
	r.put(v)
	j := meta.New[v1.Job]("a")
	j.Spec.Image, j.Spec.Mounts, j.Status.ObservedGeneration = "a:1", []v1.Mount{{Volume: "db", Path: "/data"}}, 1
	j.SetDefaults()
	task := v1.NewJobTask(j, 1)
	task.Metadata.Owner, task.Spec.Node, task.Status = meta.Owner{}, "n1", st
	if st.Phase == v1.TaskComplete {
		j.Status.Conditions = meta.Conditions{{Type: v1.ConditionComplete, Status: meta.True, Message: "done", TransitionTime: r.now}}
	}
	r.put(j)
	r.put(task)
}

func TestTaskWithoutItsVolume(t *testing.T) {
	r := newRig(t)
	r.failedOverJob(time.Unix(1e9, 0), v1.TaskStatus{Phase: v1.TaskRunning})
	r.says("Task", "a.1", "task/a.1 is on node n1, which is down: no heartbeat for 15s; its volume db is on node n2 now")
}

func TestJobCompletedAfterTheLastCopy(t *testing.T) {
	r, copied := newRig(t), time.Unix(1e9, 0)
	r.failedOverJob(copied, v1.TaskStatus{Phase: v1.TaskComplete, FinishedAt: copied.Add(time.Second)})
	r.says("Job", "a", "job/a completed 0s ago: done", "volume db has failed over to a copy from before the end of a.1")
}

func TestLostWritesOutlastASwitchBack(t *testing.T) {
	copied := time.Unix(1e9, 0)
	for started, warns := range map[time.Duration]bool{time.Second: true, time.Hour: false} {
		r, at := newRig(t), copied.Add(started)
		r.failedOverJobOn("n1", copied, v1.TaskStatus{Phase: v1.TaskComplete, StartedAt: at, FinishedAt: at})
		if out := r.ask("Job", "a"); strings.Contains(out, "may lack what that wrote") != warns {
			t.Errorf("a task that ran %s after the copy: want a warning: %t; got:\n%s", started, warns, out)
		}
	}
}
