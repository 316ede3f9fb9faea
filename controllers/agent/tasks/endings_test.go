package tasks

import (
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
)

func TestEndOutlastsReportAndContainer(t *testing.T) {
	task := meta.New[v1.Task]("migrate-1-1")
	task.SetDefaults()
	task.Spec.Restart.Policy = v1.RestartNever
	var known endings
	step := func(s *host.State) decision {
		next := endings{}
		defer func() { known = next }()
		return known.decide(next, task, s, time.Time{})
	}
	step(&host.State{Attempt: 1, Phase: host.Exited})
	for range 2 {
		if d := step(nil); d.wanted || d.status.Phase != v1.TaskComplete {
			t.Errorf("wanted = %t, phase = %s, want a complete task that does not start", d.wanted, d.status.Phase)
		}
	}
	task.Status.DisplacedBy = "db-1-1"
	if got := step(nil).status.DisplacedBy; got != "db-1-1" {
		t.Errorf("displacedBy = %q, want what the leader has written", got)
	}
	task.Metadata.UID++
	if d := step(nil); !d.wanted || len(known) > 0 {
		t.Errorf("another task of the same name: wanted = %t with %d endings, want a start and none", d.wanted, len(known))
	}
}
