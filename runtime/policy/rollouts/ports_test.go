package rollouts

import (
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/store"
)

func TestHeldPortIsNoSuccess(t *testing.T) {
	for name, c := range map[string]struct {
		isNew, isStopped bool
		state            v1.NodeState
		heldFor          time.Duration
		want             string
	}{
		"a new service":            {isNew: true, state: v1.NodeReady, heldFor: reportTime, want: "failed"},
		"the report may be stale":  {state: v1.NodeReady, heldFor: reportTime, want: "waiting"},
		"the node has tried again": {state: v1.NodeReady, heldFor: releaseTime, want: "failed"},
		"the node is down":         {state: v1.NodeDown, heldFor: releaseTime, want: "done"},
		"the service is stopped":   {isStopped: true, state: v1.NodeReady, heldFor: releaseTime, want: "done"},
	} {
		web, task := runningService()
		node := meta.New[v1.Node]("n2")
		node.Status.State = c.state
		node.Status.Blocked = []v1.Blockage{{Traffic: v1.TrafficPort, Service: "web", Message: "nginx holds port 80"}}
		objects := []meta.Object{web, node, task}
		if c.isStopped {
			web.Spec.Replicas, web.Status, objects = new(0), v1.ServiceStatus{ObservedGeneration: 1}, objects[:2]
		}
		j := NewJudge([]meta.Key{web.Key()}, func() time.Time { return noon.Add(time.Hour) }, nil)
		if c.isNew {
			j.expect.wrote(nil, web)
		}
		j.TakeAll(objects)
		j.heldSince[web.Key()] = time.Now().Add(-c.heldFor)
		got, verdict := "waiting", j.Verdict()
		if verdict.IsDone {
			got = "done"
		} else if len(verdict.Failures) > 0 {
			got = "failed"
			if text := verdict.Failures[0].Message; text != "service/web runs, but on node n2 nginx holds port 80" {
				t.Errorf("%s: failure = %q", name, text)
			}
		}
		if got != c.want {
			t.Errorf("%s: the wait is %s, want %s", name, got, c.want)
		}
		j.TakeCommit([]store.Change{{Key: node.Key(), Object: meta.New[v1.Node]("n2")}})
		if !j.Verdict().IsDone {
			t.Errorf("%s: the wait goes on although the port is free", name)
		}
	}
}
