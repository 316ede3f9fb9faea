package fence

import (
	"net/netip"
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

func TestCheck(t *testing.T) {
	cluster := &v1.ClusterSpec{TaskNetwork: "10.0.0.0/16", ServiceNetwork: "10.1.0.0/16"}
	rules := []v1.Destination{
		{To: "192.168.0.0/16", Except: []string{"192.168.1.1"}, Ports: []v1.DestinationPort{"502", "100-200/udp"}},
		{To: "*.Example.com."},
		{To: "172.16.0.0/12", Ports: []v1.DestinationPort{"1/sctp"}}, // of a later release
	}
	closed := []netip.Prefix{netip.MustParsePrefix("192.168.10.0/24"), netip.MustParsePrefix("10.0.0.0/8")}
	enforced := Fence{Egress: &v1.Egress{Allow: rules}, Closed: closed}
	reported := Fence{Egress: &v1.Egress{Mode: v1.EgressReport}, Closed: closed}
	for _, c := range []struct {
		fence         Fence
		address, name string
		protocol      v1.Protocol
		port          uint16
		want          Cause
	}{
		{enforced, "192.168.1.2", "", v1.TCP, 502, ByRule},
		{enforced, "192.168.1.2", "", v1.UDP, 502, NoRule},
		{enforced, "192.168.1.2", "", v1.UDP, 200, ByRule},
		{enforced, "192.168.1.2", "", v1.ICMP, 0, NoRule},
		{enforced, "192.168.1.1", "", v1.TCP, 502, NoRule},
		{enforced, "192.168.10.2", "a.example.com", v1.TCP, 502, Closed},
		{enforced, "203.0.113.1", "a.b.EXAMPLE.com.", v1.ICMP, 0, ByRule},
		{enforced, "203.0.113.1", "example.com", v1.TCP, 443, NoRule},
		{enforced, "203.0.113.1", "badexample.com", v1.TCP, 443, NoRule},
		{enforced, "203.0.113.1", `bad\.example.com`, v1.TCP, 443, NoRule},
		{enforced, "172.16.0.1", "", v1.TCP, 1, NoRule},
		{enforced, "10.0.2.7", "", v1.TCP, 80, InCluster},
		{enforced, "10.1.0.1", "", v1.TCP, 80, InCluster},
		{enforced, "10.0.2.1", "", v1.TCP, 22, Closed},
		{enforced, "10.0.0.2", "", v1.TCP, 22, Closed},
		{reported, "203.0.113.1", "", v1.TCP, 443, Reported},
		{reported, "192.168.10.2", "", v1.TCP, 443, Closed},
		{Fence{Internal: true}, "203.0.113.1", "", v1.TCP, 443, Internal},
		{Fence{Internal: true}, "10.0.1.1", "", v1.TCP, 443, NoLimit},
	} {
		to := Target{Address: netip.MustParseAddr(c.address), Name: c.name, Protocol: c.protocol, Port: c.port}
		got := c.fence.Check(cluster, to)
		if got.Cause != c.want {
			t.Errorf("%+v: %s, want %s", to, got.Cause, c.want)
		}
		mended := Fence{Egress: &v1.Egress{Allow: []v1.Destination{to.Destination()}}}
		if got.Cause == NoRule && !mended.Check(cluster, to).Allowed() {
			t.Errorf("%+v does not allow %+v", to.Destination(), to)
		}
	}
}

func TestExceptions(t *testing.T) {
	cluster := &v1.ClusterSpec{ClosedRanges: []v1.ClosedRange{{Range: "192.168.10.0/24", Except: []string{"service/poller", "cronjob/export"}}}}
	task := func(service, job, cronJob string) *v1.Task {
		x := meta.New[v1.Task]("task")
		x.Spec.Service, x.Spec.Job, x.Metadata.Labels = service, job, map[string]string{v1.CronJobLabel: cronJob}
		return x
	}
	poller, other, debugger := task("poller", "", ""), task("other", "", ""), task("", "debug", "")
	debugger.Spec.Debug = &v1.DebugTarget{}
	for name, c := range map[string]struct {
		fence    Fence
		isClosed bool
	}{
		"the service":               {Of(cluster, poller), false},
		"a run of the CronJob":      {Of(cluster, task("", "export-1", "export")), false},
		"beside a debugger":         {Of(cluster, poller, debugger), false},
		"another service":           {Of(cluster, other), true},
		"a job of the same name":    {Of(cluster, task("poller.job", "poller", "")), true},
		"a service with the label":  {Of(cluster, task("other", "", "export")), true},
		"beside another service":    {Of(cluster, poller, other), true},
		"beside the excepted guest": {Of(cluster, other, poller), true},
	} {
		if got := len(c.fence.Closed) > 0; got != c.isClosed {
			t.Errorf("%s: closed is %t", name, got)
		}
	}
}

// A node that is cut off may have started a task with the fence that it had then.
func TestPendingTaskOnASilentNodeHasAGap(t *testing.T) {
	task, node := meta.New[v1.Task]("a"), meta.New[v1.Node]("n")
	task.Spec.Internal, task.Status.Phase = true, v1.TaskPending
	for state, want := range map[v1.NodeState]GapKind{v1.NodeReady: NoGap, v1.NodeSuspect: Pending, v1.NodeDown: Pending} {
		node.Status.State = state
		if got := GapOf(&v1.ClusterSpec{}, task, node).Kind; got != want {
			t.Errorf("on a node that is %s the gap is %q, want %q", state, got, want)
		}
	}
}
