package rollouts

import (
	"strings"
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

func TestFirewalledPortFailsOnlyIfClosedEverywhere(t *testing.T) {
	const rule = "ufw allow 80/tcp"
	for _, c := range []struct {
		hostIP       string
		closed       int
		wantsFailure bool
	}{{"", 1, false}, {"", 2, true}, {"192.0.2.2", 1, true}} {
		web, task := runningService()
		web.Spec.NodePorts = []v1.NodePort{
			{HostIP: c.hostIP, HostPort: 80, TargetPort: 80, Count: 1, Protocol: v1.TCP, Publish: v1.PublishCluster},
			{HostIP: "127.0.0.1", HostPort: 81, TargetPort: 80, Count: 1, Protocol: v1.TCP, Publish: v1.PublishCluster},
		}
		objects := []meta.Object{web, task}
		for i, name := range []string{"n2", "n3"} {
			node := meta.New[v1.Node](name)
			if node.Status.State = v1.NodeReady; i < c.closed {
				node.Status.Firewalled = []v1.Blockage{{Traffic: v1.TrafficPort, Service: "web", Message: "ufw drops it", Remedy: rule}}
			}
			objects = append(objects, node)
		}
		j := NewJudge([]meta.Key{web.Key()}, func() time.Time { return noon.Add(time.Hour) }, nil)
		j.TakeAll(objects)
		j.heldSince[web.Key()] = time.Now().Add(-openingTime)
		verdict, said := j.Verdict(), j.Warnings()
		for _, f := range verdict.Failures {
			said = append(said, f.Message)
		}
		if verdict.IsDone == c.wantsFailure || len(said) != 1 || !strings.HasSuffix(said[0], rule) {
			t.Errorf("%+v of 2 nodes: done = %t, and the wait says %q", c, verdict.IsDone, said)
		}
	}
}
