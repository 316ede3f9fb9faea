// Package vip maintains the VIP of each service: its virtual IP, and the ready tasks.
package vip

import (
	"context"
	"net/netip"
	"reflect"
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/internal/placement"
	"warren.io/warren/controllers/internal/trigger"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/policy"
)

// Controller works on one Service at a time, and only looks at its tasks.
type Controller struct {
	Applied NodeProgress // which turns the nodes have applied
	Pacer   *Pacer
	Nodes   *placement.NodeCache // may be nil
}

// Contract implements control.Controller.
func (Controller) Contract() control.Contract {
	return control.Contract{
		Name: "vip", Kind: "Service", Runs: control.OnLeader, Batch: true, OtherItems: otherItems,
		Reads: []control.Input{
			{Kind: "Service", Same: control.Same(sameService), Items: trigger.Itself},
			{Kind: "Task", Same: control.Same(sameTask), Items: trigger.ServiceOf},
			control.On(trigger.ManagerChanged),
			{Kind: "Node", Same: control.Same(sameNode), Dependents: concernedByNode},
			{Kind: "VIP", Items: vipRemoved},
			control.On(networkChanged),
			{Kind: "Job", Items: control.NoItems},
			{Kind: "Volume", Items: control.NoItems},
		},
		Writes: []string{"VIP", "VIP.spec", "Task.status.{released,announced}"},
	}
}

// otherItems returns the work items that are no services: jobs, and the VIPs of deleted services.
func otherItems(s *control.Snapshot) []string {
	isOrphan := func(v *v1.VIP) bool {
		_, exists := s.Get(meta.Key{Kind: v.Metadata.Owner.Kind, Name: v.Metadata.Owner.Name})
		return !exists
	}
	return append(isolatedJobs(s), trigger.Names(s, v1.VIPKind, isOrphan)...)
}

// sameService ignores changes of the status, except for the template that gets connections.
func sameService(a, b *v1.Service) bool {
	return a.Metadata.Generation == b.Metadata.Generation && servingTemplate(a) == servingTemplate(b) && v1.HasAllPorts(a) == v1.HasAllPorts(b)
}

// sameTask is false if a task starts or stops to take connections, or its address changes.
func sameTask(a, b *v1.Task) bool {
	if awaitsAddress(a) && awaitsAddress(b) {
		return true
	}
	return a.Status.Ready == b.Status.Ready && a.Status.Address == b.Status.Address && a.Spec.Node == b.Spec.Node &&
		a.Status.Phase == b.Status.Phase && a.Metadata.Deleted.Equal(b.Metadata.Deleted)
}

// awaitsAddress reports whether a task is on its way to a start, and cannot be in a VIP yet.
func awaitsAddress(t *v1.Task) bool {
	return t.Status.Address == "" && !t.Status.Ready && !t.Status.Phase.Terminal() && t.Metadata.Deleted.IsZero()
}

func sameNode(a, b *v1.Node) bool {
	return a.Status.State == b.Status.State && a.Status.Subnet == b.Status.Subnet
}

// concernedByNode returns the services with a task on a node, and those whose new tasks may wait for all live nodes.
// A departing task does, too, but checks again by itself.
func concernedByNode(s *control.Snapshot, node meta.Key) []string {
	announces := func(v *v1.VIP) bool { return len(v.Spec.Networks) > 0 }
	return append(trigger.ServicesOn(s, node), trigger.Names(s, v1.VIPKind, announces)...)
}

// vipRemoved triggers a run when the VIP of an earlier service of the same name is gone.
func vipRemoved(old, new meta.Object) []string {
	if new != nil {
		return nil
	}
	return []string{old.Key().Name}
}

// Reconcile implements control.Controller.
func (c Controller) Reconcile(_ context.Context, tx *control.Tx, name string) (control.Result, error) {
	if job, ok := v1.JobOfService(name); ok {
		return c.reconcileJob(tx, job), nil
	}
	svc, ok := control.Get[v1.Service](tx, name)
	vip, there := control.Get[v1.VIP](tx, name)
	if there && (!ok || vip.Metadata.Owner != meta.OwnerOf(svc)) {
		windDown(tx, vip)
		return control.Result{}, nil // its removal triggers another run
	}
	if !ok {
		return control.Result{}, nil
	}
	var had v1.VIPSpec
	if there {
		had = vip.Spec
	}
	tasks := attached(tx, svc)
	want := decide(svc, tasks)
	want.Turn, want.NodePorts = had.Turn, openPorts(tx, svc, had.NodePorts)
	want.DefaultPort, want.Firewall = defaultPort(&had, &want), firewall(tx, &had, &want)
	if len(svc.Spec.LAN) > 0 {
		want.LAN = slices.Clone(svc.Spec.LAN)
	}
	if err := assignAddress(tx, svc, &had, &want); err != nil {
		return control.Result{}, err
	}
	if want.AllPortsAddress != "" && len(want.Backends) == 0 {
		want.Unready = unready(tasks)
	}
	if lacksPort(&want) {
		tx.RequeueAfter(exhaustedRetry)
	}
	if there && reflect.DeepEqual(want, had) {
		c.updateTasks(tx, vip)
		return tx.Result(), nil
	}
	if wait := c.Pacer.delay(tx, len(c.Nodes.Get(tx).All), svc, tasks, had, want); wait > 0 {
		tx.RequeueAfter(wait)
		c.updateTasks(tx, vip)
		return tx.Result(), nil
	}
	want.Turn = int64(tx.Revision()) // it grows, since each commit is based on a snapshot with the previous one
	if there {
		announceEarlierPorts(tx, svc, &had, &want)
		control.Modify(tx, vip, func(v *v1.VIP) { v.Spec = want })
		tx.Requeue() // a task may wait to be released
		return tx.Result(), nil
	}
	vip = meta.New[v1.VIP](name)
	vip.Metadata.Owner, vip.Spec = meta.OwnerOf(svc), want
	tx.Create(vip)
	return tx.Result(), nil
}

// updateTasks lets the tasks go on that have waited for the nodes to apply the stored VIP.
func (c Controller) updateTasks(tx *control.Tx, vip *v1.VIP) {
	c.announce(tx, vip)
	c.release(tx, vip) // also if the commit is full, since it starts the clocks
}

func wantsAddress(s *v1.Service) bool { return len(s.Spec.Ports) > 0 && s.Spec.VIP != v1.VIPNone }

// placed is a task with the state of its node.
type placed struct {
	*v1.Task
	node v1.NodeState
}

func (t placed) backend() v1.Backend {
	return v1.Backend{Task: t.Metadata.Name, Slot: t.Spec.Slot, Node: t.Spec.Node, Address: t.Status.Address}
}

func contains(subnet, address string) bool {
	p, err := netip.ParsePrefix(subnet)
	a, err2 := netip.ParseAddr(address)
	return err == nil && err2 == nil && p.Contains(a)
}

// decide selects the ready tasks on nodes that are Ready, or else those on nodes that are Suspect.
func decide(svc *v1.Service, tasks []placed) v1.VIPSpec {
	spec := &svc.Spec
	want := *meta.CloneOf(&v1.VIPSpec{
		Ports: spec.Ports, Affinity: spec.Affinity, Networks: spec.Networks, Aliases: spec.Aliases, TaskAliases: spec.TaskAliases,
	})
	if spec.HostnameOrdinal {
		want.HostnamePrefix = strings.ToLower(spec.Hostname)
	}
	serve := servingTasks(svc, tasks)
	for _, state := range []v1.NodeState{v1.NodeReady, v1.NodeSuspect} {
		if want.Backends = backends(serve, state); len(want.Backends) > 0 {
			break
		}
	}
	if spec.PublishUnready {
		want.Peers = peers(tasks)
	}
	if len(spec.Networks) > 0 {
		want.Others = others(tasks, want.Backends)
	}
	return want
}

// servingTemplate returns the hash of the template whose tasks get all connections, or "" if all tasks do.
func servingTemplate(s *v1.Service) string {
	if s.Status.Rollout == nil {
		return ""
	}
	return s.Status.Rollout.Serving
}

// servingTasks returns the tasks of that template, or all tasks if none of them is ready.
func servingTasks(svc *v1.Service, tasks []placed) []placed {
	ready := map[string]bool{}
	for _, t := range tasks {
		if t.Status.Ready && t.Metadata.Deleted.IsZero() && t.node != v1.NodeDown {
			ready[t.Spec.TemplateHash] = true
		}
	}
	return slices.DeleteFunc(slices.Clone(tasks), func(t placed) bool {
		return policy.IsHeldBack(t.Spec.TemplateHash, servingTemplate(svc), func(template string) bool { return ready[template] })
	})
}

func backends(tasks []placed, state v1.NodeState) (out []v1.Backend) {
	for _, t := range tasks {
		if t.node == state && t.Status.Ready && t.Metadata.Deleted.IsZero() && len(out) < v1.MaxBackends {
			out = append(out, t.backend())
		}
	}
	return out
}

// peers returns the tasks whose names resolve whether they are ready or not.
func peers(tasks []placed) (out []v1.Backend) {
	for _, t := range tasks {
		if t.node != v1.NodeDown && t.Metadata.Deleted.IsZero() && len(out) < v1.MaxBackends {
			out = append(out, t.backend())
		}
	}
	return out
}

func others(tasks []placed, taken []v1.Backend) (out []string) {
	for _, t := range tasks {
		is := func(b v1.Backend) bool { return b.Task == t.Metadata.Name }
		if !slices.ContainsFunc(taken, is) && len(out) < v1.MaxBackends {
			out = append(out, t.Status.Address)
		}
	}
	return out
}
