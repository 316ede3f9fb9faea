package dependencies

import (
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/control/controltest"
)

// shop has the tasks of two deleted services. That of the till is stopping.
type shop struct {
	db, till *v1.Task
	node     *v1.Node
	others   []meta.Object
}

func runningTask(service, dependsOn string) *v1.Task {
	t := meta.New[v1.Task](service + "-1-1")
	t.SetDefaults()
	t.Metadata.Owner = meta.Owner{Kind: "Service", Name: service}
	t.Metadata.Annotate(v1.AnnotationDependsOn, dependsOn)
	t.Spec.Service, t.Spec.Node = service, "n1"
	t.Status = v1.TaskStatus{Phase: v1.TaskRunning, StartedAt: controltest.Start}
	return t
}

func TestDelay(t *testing.T) {
	now, whole := controltest.Start, 10*time.Second+stopMargin
	for name, c := range map[string]struct {
		change func(*shop)
		want   time.Duration
	}{
		"the client stops":       {func(*shop) {}, whole},
		"it is not deleted yet":  {func(s *shop) { s.till.Metadata.Deleted = time.Time{} }, stopMargin},
		"it is stuck":            {func(s *shop) { s.till.Metadata.Deleted = now.Add(-whole) }, 0},
		"the clock was set back": {func(s *shop) { s.till.Metadata.Deleted = now.Add(time.Hour) }, 0},
		"its node is down":       {func(s *shop) { s.node.Status.State = v1.NodeDown }, 0},
		"it is no client":        {func(s *shop) { s.till.Metadata.Annotations = nil }, 0},
		"it is a guest":          {func(s *shop) { s.till.Metadata.Annotations, s.till.Spec.IPCOf = nil, "db" }, whole},
		"db has never started":   {func(s *shop) { s.db.Status = v1.TaskStatus{} }, 0},
		"db has completed":       {func(s *shop) { s.db.Status.Phase = v1.TaskComplete }, whole},
		"the client stays": {func(s *shop) {
			s.till.Metadata.Deleted = time.Time{}
			s.others = append(s.others, meta.New[v1.Service]("till"))
		}, 0},
		"the run of a deleted CronJob": {func(s *shop) {
			job := meta.New[v1.Job]("report")
			job.Metadata.Owner = meta.Owner{Kind: "CronJob", Name: "report"}
			s.till.Metadata.Deleted, s.till.Metadata.Owner = time.Time{}, meta.OwnerOf(job)
			s.others = append(s.others, job)
		}, stopMargin},
		"a cycle": {func(s *shop) {
			s.till.Metadata.Deleted = time.Time{}
			s.db = runningTask("db", "till")
		}, 0},
	} {
		s := shop{db: runningTask("db", ""), till: runningTask("till", "cache,db"), node: meta.New[v1.Node]("n1")}
		s.till.Metadata.Deleted = now
		c.change(&s)
		contract := control.GarbageCollector{Kinds: v1.Kinds}.Contract()
		tx := control.NewTx(control.NewSnapshot(v1.Kinds, append(s.others, s.db, s.till, s.node), 1), &contract, now)
		if got := StopDelay(tx, s.db); got != c.want {
			t.Errorf("%s: got %s, want %s", name, got, c.want)
		}
	}
}
