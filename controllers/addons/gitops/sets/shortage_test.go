package sets

import (
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/internal/rollback"
	"warren.io/warren/runtime/control"
)

// stateInShortage judges a revision that has changed the service or job of task x, and the service api.
func stateInShortage(owner, offender string, status v1.TaskStatus) state {
	n, set := meta.New[v1.Node]("n1"), meta.New[v1.Set]("site")
	n.Status.State, set.Status.Changed = v1.NodeReady, map[string]string{}
	if offender != "" {
		n.Status.Shortages = []v1.Shortage{{Resource: v1.SharedMemory, Acute: true, Offender: offender, Task: offender}}
	}
	all := []meta.Object{n, set}
	for _, name := range []string{"ads", "api", owner} {
		t := meta.New[v1.Task](name)
		t.Spec, t.Status = v1.TaskSpec{Service: name, Slot: 1, Node: "n1"}, v1.TaskStatus{Phase: v1.TaskRunning, Ready: true}
		if name == owner {
			t.Status = status
		}
		t.SetDefaults()
		if t.Spec.Job, _ = v1.JobOfService(name); t.Spec.Job != name {
			job := meta.New[v1.Job](t.Spec.Job)
			if status.Phase.Terminal() {
				job.Status.Conditions = meta.Conditions{{Type: v1.ConditionFailed, Status: meta.True}}
			}
			all, set.Status.Changed[JobPrefix+t.Spec.Job] = append(all, job, t), "x"
			continue
		}
		svc := meta.New[v1.Service](name)
		svc.SetDefaults()
		svc.Status.Desired, t.Spec.Job = 1, ""
		if all = append(all, svc, t); name != "ads" {
			set.Status.Changed[name] = TemplateOf(svc)
		}
	}
	contract := Controller{}.Contract()
	r := &run{Controller: Controller{Memory: &Memory{}}, set: set, status: &set.Status}
	r.tx = control.NewTx(control.NewSnapshot(v1.Kinds, all, 1), &contract, time.Now())
	r.judge = &rollback.Judge{Tx: r.tx, IsChanged: r.isChanged}
	return r.verdict().state
}

func TestVerdictInShortages(t *testing.T) {
	ended := func(phase v1.TaskPhase, reason string, failures int) v1.TaskStatus {
		return v1.TaskStatus{Phase: phase, Reason: reason, ExitReason: reason, Failures: failures, StartedAt: time.Now()}
	}
	slow := v1.TaskStatus{Phase: v1.TaskRunning, Reason: v1.ReasonStarting, PID: 7}
	givenUp := ended(v1.TaskFailed, "Exited", 1)
	for name, c := range map[string]struct {
		owner, offender string
		status          v1.TaskStatus
		want            state
	}{
		"crashes by itself":            {"web", "", ended(v1.TaskRunning, "Exited", 9), failed},
		"crashes for a neighbour":      {"web", "ads", ended(v1.TaskRunning, "Exited", 9), waiting},
		"given up for a neighbour":     {"web", "ads", givenUp, waiting},
		"slow for a neighbour":         {"web", "ads", slow, waiting},
		"slow for the same revision":   {"web", "api", slow, starting},
		"preempted long ago":           {"web", "", ended(v1.TaskRunning, v1.ReasonPreempted, 0), waiting},
		"evicted":                      {"web", "", ended(v1.TaskRunning, v1.ReasonEvicted, 1), failed},
		"a job fails by itself":        {"migrate.job", "", givenUp, failed},
		"a job fails for a neighbour":  {"migrate.job", "ads", givenUp, waiting},
		"a job fails for its revision": {"migrate.job", "api", givenUp, failed},
		"a job is held back":           {"migrate.job", "", ended(v1.TaskRunning, v1.ReasonEvicted, 1), failed},
	} {
		if got := stateInShortage(c.owner, c.offender, c.status); got != c.want {
			t.Errorf("%s: state = %d, want %d", name, got, c.want)
		}
	}
}
