package why

import (
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/policy/health"
)

func (r *rig) present() *health.Input {
	all, rev, err := r.mem.List(r.t.Context())
	if err != nil {
		r.t.Fatal(err)
	}
	return &health.Input{Now: r.now, Snapshot: control.NewSnapshot(v1.Kinds, all, rev)}
}

func (r *rig) nodeReports(name string, change func(*v1.NodeStatus)) {
	n := meta.CloneOf(health.Get[v1.Node](r.present(), name))
	change(&n.Status)
	r.put(n)
}

func TestUnfitNode(t *testing.T) {
	r := newRig(t)
	r.nodeReports("n1", func(s *v1.NodeStatus) { s.DiskFault = v1.DiskFault{Reason: v1.DiskUnfit, Message: "no bridge"} })
	r.as("user root", r.web(replicas(1)))
	r.says("Node", "n1", "node/n1 gets no tasks, since it cannot run them: no bridge", "warrenctl node check n1")
	r.says("Service", "web", "service/web has 0 of 1 task ready: web-1-1 is pending: no node fits: node n1 cannot run tasks: no bridge",
		"warrenctl why node/n1")
	v := r.present()
	if all := health.Aspects(*v, health.Get[v1.Node](v, "n1")); len(all) != 1 || all[0].Health != health.Failing || all[0].Topic != v1.TopicNode {
		t.Errorf("aspects = %+v, want one that is Failing in the topic Node", all)
	}
	if a := health.AssessRollout(*v, health.Get[v1.Service](v, "web")); a.Message != "waits for node n1, which cannot run tasks: no bridge" {
		t.Errorf("rollout = %+v, want it to wait for the node", a)
	}
	volume := meta.New[v1.Volume]("data")
	volume.Status.Node = "n1"
	if problem := health.DataUnavailable(*v, volume); problem != "" {
		t.Errorf("its data is unavailable: %s; a promotion would lose some", problem)
	}
	r.node("n2", v1.NodeDown)
	r.says("Service", "web", "service/web has 0 of 1 task ready: web-1-1 is pending: no node fits: "+
		"1 node is not ready, 1 node cannot run tasks; the cause is node/n1", "node n1 cannot run tasks: no bridge")
}

func TestLesserFaultsOfAMachine(t *testing.T) {
	r := newRig(t)
	r.as("user root", r.web(replicas(1)))
	r.run("web-1-1")
	r.node("n2", v1.NodeReady)
	r.nodeReports("n1", func(s *v1.NodeStatus) { s.Problems = []string{"its clock is wrong"} })
	r.says("Node", "n1", "node/n1 is ready, but its clock is wrong")
	r.block("n2", v1.Blockage{Traffic: v1.TrafficPort, Service: "other", Message: "nginx holds port 81"})
	r.says("Service", "web", "service/web is healthy: its task is running")
	r.block("n2", v1.Blockage{Traffic: v1.TrafficPort, Service: "web", Message: "nginx holds port 80"})
	r.says("Service", "web", "service/web is running, but on node n2 nginx holds port 80", "warrenctl why node/n2")

	v := r.present()
	web := health.Get[v1.Service](v, "web")
	for _, o := range []meta.Object{web, health.Get[v1.Node](v, "n1"), health.Get[v1.Node](v, "n2")} {
		if got := health.Judge(*v, o); got != health.Degraded {
			t.Errorf("%s is %s, want Degraded", o.Key(), got)
		}
	}
	if a := health.AssessRollout(*v, web); a.Health != health.Healthy {
		t.Errorf("rollout = %+v, want Healthy", a)
	}
	if key, found := health.ObstacleToRestart(*v); found {
		t.Errorf("%s holds up an upgrade", key)
	}
	r.nodeReports("n1", func(s *v1.NodeStatus) { s.Problems, s.CannotRestart = []string{"a typo"}, true })
	if key, _ := health.ObstacleToRestart(*r.present()); key.Name != "n1" {
		t.Errorf("obstacle = %q, want the node that cannot restart", key)
	}
}
