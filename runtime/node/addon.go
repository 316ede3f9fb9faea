package node

import (
	"context"
	"slices"

	"warren.io/warren/controllers/registry"
	"warren.io/warren/runtime/api/server"
	"warren.io/warren/runtime/cluster/leader"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/containers"
	"warren.io/warren/runtime/node/agent"
	"warren.io/warren/runtime/node/machine"
	"warren.io/warren/runtime/node/machine/nodeops"
	"warren.io/warren/runtime/node/machine/settings"
	"warren.io/warren/runtime/node/part"
	"warren.io/warren/runtime/store"
)

// Addon is what a feature brings to a node. It has those fields that it needs.
type Addon struct {
	// Contracts are those of its controllers, and of whatever else of it writes to the store in the background.
	// A worker may write only what they declare.
	Contracts []control.Contract
	// Leader returns its controllers for one term of a leader.
	Leader func(leader.Term) []control.Controller
	// Agent is what it runs beside the tasks of each node.
	Agent agent.Addon
	// EarlyParts start before the agent, which may wait for a disk, AgentParts right after it, and Parts after all of the
	// core. The role of the node is known by then.
	EarlyParts, AgentParts, Parts func() []part.Part
	// API adds its calls. Package access has their rules.
	API func(*server.Config)
	// Upstreams returns the servers that a manager has to reach through a new proxy.
	Upstreams func(context.Context, store.Store) ([]settings.Upstream, error)
}

// Hooks are what the core asks of an add-on that sets them. All but Program may be nil.
type Hooks struct {
	Program Program
	// AccessLog reads the requests of an Ingress.
	AccessLog machine.LogReader
	// Box fills an empty data directory, and empties it again.
	Box Box
	// VolumeBackups returns the backup files of the volumes on this machine, once its containers are open.
	VolumeBackups func(*containers.Host) host.VolumeBackups
	// ImportsRecovered reports whether this node is importing the images of a backup.
	ImportsRecovered func() bool
}

// Box is a machine that is told from afar what to become.
type Box interface {
	nodeops.BlankBox
	// Resume finishes a wipe that was interrupted.
	Resume(context.Context) error
	// Install waits for that word in place of founding a cluster, if this machine is meant to.
	Install(context.Context) error
}

// NewAddon makes an add-on for a node of which nothing has started.
type NewAddon func(*Node) Addon

func (n *Node) attachAddons() {
	for _, newAddon := range n.Addons {
		a := newAddon(n)
		n.addons = append(n.addons, a)
		if a.Leader != nil {
			n.Leader.Addons = append(n.Leader.Addons, a.Leader)
		}
		if a.Upstreams != nil {
			n.Link.Upstreams = append(n.Link.Upstreams, a.Upstreams)
		}
		n.Service.Conns.Nodes.Contracts = append(n.Service.Conns.Nodes.Contracts,
			slices.DeleteFunc(slices.Clone(a.Contracts), func(c control.Contract) bool { return c.Runs != control.OnEveryNode })...)
	}
}

func (n *Node) addonParts(of func(Addon) func() []part.Part) (all []part.Part) {
	for _, a := range n.addons {
		if parts := of(a); parts != nil {
			all = append(all, parts()...)
		}
	}
	return all
}

// Contracts returns the contracts of all that writes to the store in the background.
func (n *Node) Contracts() []control.Contract {
	all := registry.Contracts()
	for _, a := range n.addons {
		all = append(all, a.Contracts...)
	}
	return all
}
