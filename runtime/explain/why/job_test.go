package why

import (
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

func TestJobWaitsForAWriter(t *testing.T) {
	r := newRig(t)
	j := meta.New[v1.Job]("a")
	j.Spec.Image, j.Status.ObservedGeneration = "a:1", 1
	j.Spec.Mounts = []v1.Mount{{Volume: "db", Path: "/data"}}
	volume := meta.New[v1.Volume]("db")
	volume.Spec.Access = v1.SingleWriter
	r.put(volume)
	r.as("user root", r.web(func(s *v1.Service) { s.Spec.Mounts = j.Spec.Mounts }))
	j.SetDefaults()
	task := v1.NewJobTask(j, 1)
	task.Metadata.Owner, task.Spec.Node = meta.Owner{}, "n1"
	task.Status = v1.TaskStatus{Phase: v1.TaskPreparing, Reason: v1.ReasonPrepared, Message: "waits until web-1-1 has stopped, which writes volume db"}
	j.Status.Conditions = meta.Conditions{{Type: v1.ConditionJobBlocked, Status: meta.True, Reason: "Pending"}}
	r.put(j)
	r.put(task)
	r.says("Job", "a", "job/a has 0 of 1 completion: a.1 is not running yet: node n1 has its image, and it "+task.Status.Message,
		"service web does not yield its volume to this job: add the job to its dependsOn")
}
