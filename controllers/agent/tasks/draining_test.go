package tasks

import (
	"net/netip"
	"slices"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/control/controltest"
	"warren.io/warren/runtime/host"
)

// leaving is a released task with a request from the ingress of another node.
type leaving struct {
	task    *v1.Task
	vip     *v1.VIP
	ingress *v1.Ingress
	client  string
	lasts   time.Duration
}

func newLeaving() *leaving {
	l := &leaving{task: meta.New[v1.Task]("web-1-1"), vip: meta.New[v1.VIP]("web"),
		ingress: meta.New[v1.Ingress]("shop"), client: "10.0.0.2", lasts: 7 * time.Second}
	l.task.Spec.Node, l.task.Spec.Service = "n1", "web"
	l.task.SetDefaults()
	l.task.Metadata.Deleted = controltest.Start
	l.task.Status = v1.TaskStatus{Ready: true, Released: true}
	l.vip.Spec.Ports = []v1.ServicePort{{Port: 80, TargetPort: 8080, Protocol: v1.TCP}}
	l.vip.Spec.Backends = []v1.Backend{{Task: "web-1-2", Node: "n2"}}
	l.ingress.Spec.Rules = []v1.IngressRule{{Service: "web"}}
	return l
}

// wait returns how long the task keeps running.
func (l *leaving) wait(t *testing.T) (waited time.Duration) {
	cluster := meta.New[v1.Cluster](v1.ClusterName)
	cluster.SetDefaults()
	own, peer := meta.New[v1.Node]("n1"), meta.New[v1.Node]("n2")
	own.Status.Subnet, peer.Status.Subnet = "10.0.1.0/24", "10.0.2.0/24"
	snapshot := control.NewSnapshot(v1.Kinds, []meta.Object{l.task, l.vip, l.ingress, cluster, own, peer}, 1)
	c := &Controller{Node: "n1", Clients: func(_ host.State, ports []int) []netip.Addr {
		if waited >= l.lasts || !slices.Contains(ports, 8080) {
			return nil
		}
		return []netip.Addr{netip.MustParseAddr(l.client)}
	}}
	contract := c.Contract()
	drain := func() decision {
		tx := control.NewTx(snapshot, &contract, controltest.Start.Add(waited))
		return c.drain(tx, l.task, &host.State{Phase: host.Running, Attempt: 1})
	}
	for d := drain(); d.wanted; d = drain() {
		if d.after <= 0 {
			t.Fatal("the task waits without a timer")
		}
		waited += d.after
	}
	l.lasts = time.Hour
	if drain().wanted {
		t.Error("a new connection has resumed the wait")
	}
	return waited
}

func TestWaitForRequests(t *testing.T) {
	stream := func(grace time.Duration) func(*leaving) {
		return func(l *leaving) { l.lasts, *l.task.Spec.StopGracePeriod = time.Hour, meta.Duration(grace) }
	}
	withLogin := func(service, login string) func(*leaving) {
		return func(l *leaving) {
			l.ingress.Spec.Rules[0] = v1.IngressRule{Service: service, ForwardAuth: &v1.IngressForwardAuth{Service: login}}
		}
	}
	leased := []v1.Mount{{Volume: "data", Share: &v1.Share{Lease: meta.Duration(time.Minute)}}}
	for name, x := range map[string]struct {
		change func(*leaving)
		want   time.Duration
	}{
		"slow request":          {func(*leaving) {}, 7 * time.Second},
		"ingress of this node":  {func(l *leaving) { l.client = "10.0.1.1" }, 7 * time.Second},
		"rule with steps":       {withLogin("web", "login"), 7 * time.Second},
		"login service":         {withLogin("shop", "web"), 7 * time.Second},
		"idle":                  {func(l *leaving) { l.lasts = 0 }, 0},
		"stream":                {stream(10 * time.Second), 10 * time.Second},
		"long grace period":     {stream(time.Hour), maxRequestWait},
		"no grace period":       {stream(0), 0},
		"never released":        {func(l *leaving) { l.task.Status.Released = false }, 7 * time.Second},
		"never released, idle":  {func(l *leaving) { l.task.Status.Released, l.lasts = false, 0 }, maxDraining},
		"client is a task":      {func(l *leaving) { l.client = "10.0.2.5" }, 0},
		"not behind an Ingress": {func(l *leaving) { l.ingress.Spec.Rules[0].Service = "api" }, 0},
		"not ready":             {func(l *leaving) { l.task.Status.Ready = false }, 0},
		"last task":             {func(l *leaving) { l.vip.Spec.Backends = nil }, 0},
		"holds a lease":         {func(l *leaving) { l.task.Spec.Mounts = leased }, 0},
		"last at a node's port": {func(l *leaving) { l.vip.Spec.Ports[0].Publish = v1.PublishHost }, 0},
	} {
		t.Run(name, func(t *testing.T) {
			l := newLeaving()
			x.change(l)
			if got := l.wait(t); got != x.want {
				t.Errorf("waited %s, want %s", got, x.want)
			}
		})
	}
}
