// Package registry lists the controllers of the core. Warren runs them, `warrenctl graph` shows them, and the simulation
// tests them: a new one is added here and nowhere else.
package registry

import (
	"cmp"
	"context"
	"slices"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/agent/checkpoints"
	agentimages "warren.io/warren/controllers/agent/images"
	"warren.io/warren/controllers/agent/network"
	agentnode "warren.io/warren/controllers/agent/node"
	"warren.io/warren/controllers/agent/runs"
	"warren.io/warren/controllers/agent/tasks"
	agentvolumes "warren.io/warren/controllers/agent/volumes"
	"warren.io/warren/controllers/authority"
	"warren.io/warren/controllers/collector"
	"warren.io/warren/controllers/events"
	"warren.io/warren/controllers/fences"
	"warren.io/warren/controllers/floating"
	"warren.io/warren/controllers/images"
	"warren.io/warren/controllers/internal/bounds"
	"warren.io/warren/controllers/internal/placement"
	"warren.io/warren/controllers/jobs"
	"warren.io/warren/controllers/nodes"
	"warren.io/warren/controllers/projects"
	"warren.io/warren/controllers/reconciler"
	"warren.io/warren/controllers/scheduler"
	"warren.io/warren/controllers/secrets"
	"warren.io/warren/controllers/vip"
	"warren.io/warren/controllers/volumes"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/policy/checkpoint"
	"warren.io/warren/runtime/policy/fence"
)

// Leader is what the leader's controllers work with.
type Leader struct {
	Node     string // the node that leads
	Liveness nodes.Liveness
	Applied  vip.NodeProgress
	Members  nodes.Members
	Keys     authority.Keys
	DataKeys secrets.DataKeys
	Secrets  secrets.Controller // how secrets are encrypted for nodes
	// Balancer is the empty memory of the balancer, for those who explain its decisions. It may be nil.
	Balancer *scheduler.BalancerMemory
	// FindImage returns nil if the registry of an image has it. credentials names a Secret, or is empty.
	FindImage func(ctx context.Context, image, credentials string) error
	// WritersFrom is when the first task may become the only writer of a remote volume: see volumes.Writers.
	WritersFrom time.Time
}

// Controllers returns the controllers that run on the leader. They have no memory yet: each term of a leader begins with new ones.
func (l Leader) Controllers() []control.Controller {
	return []control.Controller{
		reconciler.Controller{Up: reconciler.NewUptimes(), FindImage: l.FindImage, Nodes: &placement.NodeCache{}},
		jobs.WithRuns{Controller: jobs.Controller{}},
		jobs.CronJobs{},
		fences.Controller{},
		projects.Controller{},
		projects.Confinement{},
		bounds.Controller{},
		scheduler.Controller{Cache: &scheduler.Cache{}},
		scheduler.Balancer{Memory: cmp.Or(l.Balancer, &scheduler.BalancerMemory{})},
		nodes.Controller{Liveness: l.Liveness},
		vip.Controller{Applied: l.Applied, Pacer: &vip.Pacer{}, Nodes: &placement.NodeCache{}},
		events.Controller{},
		l.Secrets,
		secrets.Revisions{},
		images.Controller{},
		volumes.Slots{},
		floating.Controller{},
		volumes.Controller{},
		volumes.Writers{Expiring: &volumes.ExpiringLeases{}, From: l.WritersFrom},
		collector.Controller{},
		authority.Tokens{Seen: map[string]time.Time{}},
		authority.Sessions{Seen: map[string]authority.SeenSession{}},
		nodes.Managers{Members: l.Members},
		authority.Controller{Keys: l.Keys, Self: l.Node},
		secrets.DataKey{Keys: l.DataKeys, Kinds: v1.Kinds},
		nodes.Reboots{Self: l.Node, Memory: &nodes.RebootMemory{}},
	}
}

// Agent is what the controllers of one node work with.
type Agent struct {
	Cluster      string               // ID of the node's cluster
	Node         agentnode.Controller // names the node for all others, too
	Mesh         host.Mesh
	Tasks        host.Tasks
	Disconnected func() bool        // see tasks.Controller
	Admission    *tasks.Admission   // may be nil
	Clients      tasks.Clients      // may be nil
	Listens      tasks.Listens      // may be nil
	Memory       tasks.Memory       // may be nil
	ChangedFiles tasks.ChangedFiles // may be nil
	Fences       fence.Enforcer     // may be nil
	Services     []host.Services
	Connections  host.Conntrack
	Neighbours   host.Neighbours        // may be nil
	Floating     host.FloatingAddresses // may be nil
	Firewall     host.Firewall          // may be nil
	Applied      func(turn int64)       // see serviceproxy.Controller
	Images       host.ImageRetainer
	Copies       host.ImageCopies  // of a manager
	Collected    *images.Collected // of a manager; may be nil
	Volumes      host.Volumes
	VolumesFault func() (fault v1.DiskFault, known bool) // may be nil
	Snapshots    host.SnapshotScheduler
	Checkpoints  checkpoint.Disk         // may be nil
	Ledger       host.Ledger             // may be nil
	Wake         func(controller string) // has a controller run; needed with a Ledger or Checkpoints
	// Prefetcher downloads images ahead of their tasks. It may be nil.
	Prefetcher host.Prefetcher
	// Rebooter reboots the machine in its window. It may be nil.
	Rebooter host.Rebooter
	// Overlaps, HeldPorts and Names are those of network.Blockages.
	Overlaps  func() ([]v1.Overlap, bool)
	HeldPorts func() ([]v1.Blockage, bool)
	Names     func() (v1.Blockage, bool)
	// Addons are the controllers of add-ons.
	Addons []control.Controller
}

// Controllers returns the controllers that run on every node.
func (a Agent) Controllers() []control.Controller {
	node := a.Node.Node
	a.Node.MTU = func() int { return a.Mesh.Mesh().MTU }
	if report := a.Applied; a.Admission != nil {
		a.Applied = func(turn int64) {
			report(turn)
			a.Admission.Applied(turn)
		}
	}
	bound := &runs.Controller{Node: node, Ledger: a.Ledger, Wake: a.Wake, Tasks: tasks.Name}
	saver := &checkpoints.Controller{Node: node, Disk: a.Checkpoints, Wake: a.Wake, Tasks: tasks.Name}
	all := []control.Controller{
		&tasks.Controller{Node: node, Host: a.Tasks, Disconnected: a.Disconnected, Admission: a.Admission, Checkpoints: saver,
			Local: bound.Local(), Clients: a.Clients, Listens: a.Listens, Memory: a.Memory, ChangedFiles: a.ChangedFiles, Fences: a.Fences},
		bound,
		runs.Reports{Runs: bound},
		a.Node,
		network.Floating{Node: node, Host: a.Floating, Tasks: a.Tasks},
		network.Mesh{Node: node, Role: a.Node.Role, Mesh: a.Mesh},
		network.ServiceProxy{State: &network.ProxyState{}, Node: node, Hosts: a.Services, Mesh: a.Mesh, Tasks: a.Tasks,
			Applied: a.Applied, Connections: a.Connections, Neighbours: a.Neighbours},
		&network.Blockages{Node: node, Firewall: a.Firewall, Mesh: a.Mesh, Disconnected: a.Disconnected, Overlaps: a.Overlaps,
			HeldPorts: a.HeldPorts, Names: a.Names},
		agentimages.Controller{Host: a.Images, State: &agentimages.State{}},
		agentimages.Standby{Node: node, Host: a.Node.Images},
		&agentimages.Orders{Node: node, Host: a.Prefetcher, Wake: a.Wake},
		agentvolumes.Controller{Node: node, Host: a.Volumes, Local: bound.Local().Tasks, DiskFault: a.VolumesFault},
		&agentvolumes.Snapshots{Node: node, Host: a.Snapshots},
		saver,
		checkpoints.Reports{Controller: saver},
		agentnode.Reboot{Node: node, Host: a.Rebooter, Disconnected: a.Disconnected, Local: bound.Local().Tasks},
	}
	if a.Node.Role != v1.RoleWorker {
		all = append(all, agentimages.Copies{Node: node, Host: a.Copies}, cmp.Or(a.Collected, &images.Collected{}))
	}
	all = append(all, a.Addons...)
	for i, c := range all {
		all[i] = ofCluster{c, a.Cluster}
	}
	return all
}

// ofCluster is a controller that does nothing while the store is empty or has another cluster: that is no reason to stop or remove anything.
type ofCluster struct {
	control.Controller
	id string
}

// Reconcile implements control.Controller.
func (c ofCluster) Reconcile(ctx context.Context, tx *control.Tx, name string) (control.Result, error) {
	if cluster, ok := control.Get[v1.Cluster](tx, v1.ClusterName); !ok || cluster.Spec.ID != c.id {
		return control.Result{}, nil
	}
	return c.Controller.Reconcile(ctx, tx, name)
}

// Contracts returns the contracts of these controllers, and of the other writers in the background.
func Contracts() []control.Contract {
	return slices.Concat(control.ContractsOf(Leader{}.Controllers()...), control.ContractsOf(Agent{}.Controllers()...), otherWriters)
}

// AgentContracts returns the contracts of the controllers that run on every node: what a worker may write.
func AgentContracts() []control.Contract {
	return control.ContractsOf(Agent{Node: agentnode.Controller{Role: v1.RoleWorker}}.Controllers()...)
}
