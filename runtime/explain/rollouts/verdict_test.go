package rollouts

import (
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/store"
)

func TestFailureSaysWhatBecameOfTheUpdate(t *testing.T) {
	const serves = "; the version before still serves"
	const exited = "service/web cannot become ready: web-1-2 has exited with code 0, and its restart policy does not start it again"
	paused := v1.Rollout{Template: "new", Phase: v1.RolloutPaused, Failed: true, Message: "it exits"}
	for name, c := range map[string]struct {
		decision v1.Rollout
		isDown   bool
		want     string
	}{
		"rolled back": {v1.Rollout{Template: "new", Phase: v1.RolledBack, To: 1, Message: "it exits"}, false,
			"service/web was rolled back to revision 1: it exits" + serves},
		"paused":          {paused, false, "the update of service/web failed: it exits; it is paused" + serves},
		"paused and down": {paused, true, "service/web is down; the update of service/web failed: it exits; it is paused"},
		"undecided":       {v1.Rollout{Template: "new", Phase: v1.RolloutProgressing}, false, exited + serves},
	} {
		web, node := meta.New[v1.Service]("web"), meta.New[v1.Node]("n1")
		web.Spec.Ports = []v1.ServicePort{{Port: 80}}
		web.SetDefaults()
		web.Status.Desired, web.Status.Image.Template = 1, "new"
		web.Status.Rollout = &v1.Rollout{Template: "new", Phase: v1.RolloutProgressing}
		node.Status.State = v1.NodeReady
		task := func(name, template string, status v1.TaskStatus) *v1.Task {
			x := meta.New[v1.Task](name)
			x.Spec, x.Status = v1.TaskSpec{Service: "web", Node: "n1", TemplateHash: template, TaskTemplate: web.Spec.TaskTemplate}, status
			return x
		}
		old := task("web-1-1", "old", v1.TaskStatus{Phase: v1.TaskRunning, Ready: !c.isDown})
		next := task("web-1-2", "new", v1.TaskStatus{Phase: v1.TaskComplete})
		j := NewJudge([]meta.Key{web.Key()}, time.Now, nil)
		j.TakeAll([]meta.Object{web, node, old})
		j.TakeCommit([]store.Change{{Key: next.Key(), Object: next}})
		j.ended[next.Key()] = j.ended[next.Key()].Add(time.Hour) // however slowly the test runs
		if v := j.Verdict(); len(v.Failures) > 0 || v.Recheck == 0 {
			t.Errorf("%s: before the decision the verdict is %+v, want to wait", name, v)
		}

		web = meta.CloneOf(web)
		web.Status.Rollout = &c.decision
		j.TakeCommit([]store.Change{{Key: web.Key(), Object: web}})
		if c.decision.Phase == v1.RolloutProgressing {
			j.ended[next.Key()] = time.Now().Add(-decisionTime)
		}
		if all := j.Verdict().Failures; len(all) != 1 {
			t.Errorf("%s: %d failures, want 1", name, len(all))
		} else if all[0].Message != c.want {
			t.Errorf("%s: failure = %q, want %q", name, all[0].Message, c.want)
		}
	}
}
