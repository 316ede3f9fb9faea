package tasks

import (
	"context"
	"slices"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/host"
)

// frozenHost has the containers that a test gives it, and starts none.
type frozenHost struct {
	states []host.State
	want   []host.Task
}

func (h *frozenHost) Observe(context.Context) ([]host.State, error) { return h.states, nil }

func (h *frozenHost) Set(_ context.Context, want []host.Task) error {
	h.want = want
	return nil
}

func oneShotTask() *v1.Task {
	task := meta.New[v1.Task]("migrate")
	task.SetDefaults()
	task.Spec.Node, task.Spec.Restart.Policy = "n1", v1.RestartNever
	return task
}

func TestEndOutlastsReportAndContainer(t *testing.T) {
	exited := host.State{Name: "migrate", Attempt: 1, Phase: host.Exited}
	held := host.State{Name: "migrate", Phase: host.Pulling}
	failedInit := host.State{Name: "migrate_first", Within: "migrate", Attempt: 1, Phase: host.Exited, ExitCode: 1}
	first := []v1.Container{{Name: "first"}}
	for name, c := range map[string]struct {
		earlier     *v1.Earlier
		init        []v1.Container
		ended, left []host.State
	}{
		"completed":                     {ended: []host.State{exited}},
		"after a confirmed trial":       {earlier: &v1.Earlier{Trial: "past"}, ended: []host.State{exited}},
		"init container failed":         {init: first, ended: []host.State{held, failedInit}},
		"only that container is missed": {init: first, ended: []host.State{held, failedInit}, left: []host.State{held}},
	} {
		task, machine := oneShotTask(), &frozenHost{}
		task.Spec.Earlier, task.Spec.InitContainers = c.earlier, c.init
		agent := &Controller{Node: "n1", Host: machine}
		contract := agent.Contract()
		wantsAttempt := func(states []host.State) bool { // nothing is committed, so every report is lost
			machine.states = states
			tx := control.NewTx(control.NewSnapshot(v1.Kinds, []meta.Object{task}, 1), &contract, time.Now())
			if _, err := agent.Reconcile(t.Context(), tx, ""); err != nil {
				t.Fatal(err)
			}
			return slices.ContainsFunc(machine.want, func(x host.Task) bool { return x.Attempt > 0 })
		}
		wantsAttempt(c.ended)
		for range 2 {
			if wantsAttempt(c.left) {
				t.Errorf("%s: the task runs again", name)
			}
		}
		task.Metadata.UID++
		if starts := wantsAttempt(nil); !starts || len(agent.endings) > 0 {
			t.Errorf("%s: another task of that name: starts = %t with %d endings, want a start and none", name, starts, len(agent.endings))
		}
	}
}

func TestRepeatedEndKeepsFieldsOfLeader(t *testing.T) {
	task, known := oneShotTask(), endings{}
	known.add(task, task, &decision{status: v1.TaskStatus{Phase: v1.TaskComplete}})
	task.Status.DisplacedBy = "db-1-1"
	if got := known.decide(task, task, nil, time.Time{}).status; got.Phase != v1.TaskComplete || got.DisplacedBy != "db-1-1" {
		t.Errorf("phase = %s, displacedBy = %q, want Complete and what the leader has written", got.Phase, got.DisplacedBy)
	}
}

func TestEndOnTrialAllowsRollback(t *testing.T) {
	task, known := oneShotTask(), endings{}
	known.add(task, task, &decision{status: v1.TaskStatus{Phase: v1.TaskFailed}})
	if earlier := oneShotTask(); !known.decide(task, earlier, nil, time.Time{}).wanted {
		t.Error("the earlier template does not start")
	}
}

func TestUnreportedSuccessOutlastsTrial(t *testing.T) {
	for phase, want := range map[v1.TaskPhase]bool{v1.TaskComplete: false, v1.TaskFailed: true} {
		task, trial := oneShotTask(), meta.New[v1.Trial]("change")
		task.Spec.Earlier = &v1.Earlier{Trial: "change"}
		agent := &Controller{Node: "n1", Disconnected: func() bool { return true }, endings: endings{}}
		agent.endings.add(task, task, &decision{status: v1.TaskStatus{Phase: phase}})
		contract := agent.Contract()
		tx := control.NewTx(control.NewSnapshot(v1.Kinds, []meta.Object{task, trial}, 1), &contract, time.Now())
		if got := agent.effectiveTasks(tx, []*v1.Task{task}, nil)[0] != task; got != want {
			t.Errorf("%s: runs the earlier template = %t, want %t", phase, got, want)
		}
	}
}
