package network

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/host"
)

// This file reports network traffic of a node that is blocked: packets that the machine's firewall drops, and UDP packets
// that are lost on the way to other nodes. It also reports published ports that other programs hold, forward or close,
// and networks around the machine that overlap with the cluster's.

// BlockagesName is the name of the controller. The host enqueues it when its firewall changes, and when a node becomes silent or is heard again.
const BlockagesName = "agent/blockages"

// Blockages works on its own node.
type Blockages struct {
	Node         string
	Firewall     host.Firewall // nil: nothing is reported
	Mesh         host.Mesh
	Disconnected func() bool // whether the states of other nodes are outdated; may be nil
	// Overlaps returns those of the machine, and false while they are not known. It may be nil.
	Overlaps func() ([]v1.Overlap, bool)
	// HeldPorts returns the published ports that other programs hold, and false while they are not known. It may be nil.
	HeldPorts func() ([]v1.Blockage, bool)
	// Names returns what keeps tasks from resolving services, if anything, and false while that is not known.
	// It may be nil.
	Names func() (v1.Blockage, bool)

	silentSince time.Time
}

// Contract implements control.Controller.
func (c *Blockages) Contract() control.Contract {
	return control.Contract{
		Name: BlockagesName, Runs: control.OnEveryNode,
		Reads:  []control.Input{control.On(c.nodeChanged), control.On(c.vipChanged), {Kind: "Cluster"}},
		Writes: []string{"Node.status.{blocked,firewalled,overlaps}"},
	}
}

func (c *Blockages) nodeChanged(old, new *v1.Node) []string {
	isPeerUpdate := old != nil && new != nil && new.Metadata.Name != c.Node
	if isPeerUpdate && old.Status.State == new.Status.State && v1.SameFeatures(old, new) {
		return nil
	}
	return control.One(old, new)
}

// Reconcile implements control.Controller.
func (c *Blockages) Reconcile(_ context.Context, tx *control.Tx, _ string) (control.Result, error) {
	cluster, ok := control.Get[v1.Cluster](tx, v1.ClusterName)
	n, known := control.Get[v1.Node](tx, c.Node)
	if !ok || !known || c.Firewall == nil || n.Status.Subnet == "" {
		return control.Result{}, nil
	}
	subnet, err := netip.ParsePrefix(n.Status.Subnet)
	tasks, err2 := netip.ParsePrefix(cluster.Spec.TaskNetwork)
	if err := errors.Join(err, err2); err != nil {
		return control.Result{}, err
	}
	others := slices.DeleteFunc(slices.Clone(control.List[v1.Node](tx)), func(o *v1.Node) bool { return o.Metadata.Name == c.Node })
	c.watchPorts(tx)
	blocked, err := c.Firewall.Blocked(host.Needs{Subnet: subnet, Tasks: tasks, Peers: len(others) > 0, IngressPorts: host.IngressPortsOf(n)})
	if errors.Is(err, host.ErrNotReady) {
		return control.Result{}, nil
	} else if err != nil {
		return control.Result{}, err
	}
	silent, again := c.lastingSilence(n, others, tx.Now())
	blocked = c.withPorts(c.withNames(withTunnels(blocked, silent), n), n)
	for _, b := range blocked {
		if !slices.Contains(n.Status.Blocked, b) {
			tx.Warn(n, v1.ConditionBlocked, "%s", b.Message)
			break
		}
	}
	firewalled, overlaps := c.firewalled(tx), c.overlaps(tx, n)
	control.Modify(tx, n, func(n *v1.Node) {
		n.Status.Blocked, n.Status.Firewalled, n.Status.Overlaps = blocked, firewalled, overlaps
	})
	return control.Result{After: again}, nil
}

// silenceGrace is how long a node has to be silent in the mesh while it is Ready. One that has just died or returned is so for a moment.
const silenceGrace = 20 * time.Second

// lastingSilence returns the nodes that this one does not reach, once that has lasted, and when to look again.
func (c *Blockages) lastingSilence(n *v1.Node, others []*v1.Node, now time.Time) (silent []string, again time.Duration) {
	if silent = unreached(others, c.Mesh.Mesh().Peers); len(silent) == 0 {
		c.silentSince = time.Time{}
		return nil, 0
	}
	if slices.ContainsFunc(n.Status.Blocked, isTunnels) {
		return silent, 0
	}
	if c.silentSince.IsZero() || c.silentSince.After(now) || c.Disconnected != nil && c.Disconnected() {
		c.silentSince = now
	}
	if left := silenceGrace - now.Sub(c.silentSince); left > 0 {
		return nil, left
	}
	return silent, 0
}

// unreached returns the nodes that are Ready and yet silent, if the cause may be at this node. It is not while a manager answers; the only manager
// takes any answer as proof. So one node behind a firewall does not make all others report.
func unreached(others []*v1.Node, peers []host.PeerState) (silent []string) {
	ready, managers := map[string]v1.Role{}, false
	for _, o := range others {
		if o.Status.State == v1.NodeReady {
			ready[o.Metadata.Name], managers = o.Status.Role, managers || o.Status.Role == v1.RoleManager
		}
	}
	for _, p := range peers {
		switch role, ok := ready[p.Name]; {
		case !ok:
		case p.Silent:
			silent = append(silent, p.Name)
		case !p.Handshake.IsZero() && (role == v1.RoleManager || !managers):
			return nil
		}
	}
	return silent
}

func isTunnels(b v1.Blockage) bool { return b.Traffic == v1.TrafficTunnels }

// withTunnels returns blockages with one for the tunnels only if nodes are silent. A rule against UDP alone proves nothing: as behind a router,
// tunnels that this node opens may still work.
func withTunnels(all []v1.Blockage, silent []string) []v1.Blockage {
	const named = 3
	out := slices.DeleteFunc(slices.Clone(all), isTunnels)
	if len(silent) == 0 {
		return out
	}
	names := strings.Join(silent[:min(len(silent), named)], ", ")
	if len(silent) > named {
		names += " and others"
	}
	b := v1.Blockage{Traffic: v1.TrafficTunnels, Message: fmt.Sprintf("no UDP gets through to %s, so tasks here and there cannot reach each other", names),
		Remedy: "warrenctl node check NODE   # for both ends; if it finds no rule, " +
			"allow the UDP ports of the mesh in the network between them"}
	if i := slices.IndexFunc(all, isTunnels); i >= 0 {
		b.Message, b.Remedy = b.Message+": "+all[i].Message, all[i].Remedy
	}
	return slices.Insert(out, 0, b)
}
