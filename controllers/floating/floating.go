// Package floating summarizes the nodes' reports about floating addresses. It also tells them which lack an Ingress.
// The nodes elect the holder on their network.
package floating

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/internal/trigger"
	"warren.io/warren/runtime/control"
)

// The reasons of the condition Ready.
const (
	reasonHeld           = "Held"
	reasonPending        = "Pending"
	reasonNoNode         = "NoNode"
	reasonUnhealthy      = "Unhealthy"
	reasonInUse          = "InUse"
	reasonSeveralHolders = "SeveralHolders"
	reasonHolderSilent   = "HolderSilent"
)

// Controller writes the status of FloatingAddresses.
type Controller struct{}

// Contract implements control.Controller.
func (Controller) Contract() control.Contract {
	return control.Contract{
		Name: "floating", Kind: "FloatingAddress", Runs: control.OnLeader,
		Reads: []control.Input{
			{Kind: "FloatingAddress"}, {Kind: "Node", Dependents: allAddresses}, {Kind: "Ingress", Dependents: allAddresses},
			{Kind: "Task", Same: control.Same(samePlacement), Items: trigger.All},
		},
		Writes: []string{"FloatingAddress.status"},
	}
}

func allAddresses(s *control.Snapshot, _ meta.Key) []string {
	return trigger.Names(s, v1.FloatingAddressKind, func(meta.Object) bool { return true })
}

func samePlacement(a, b *v1.Task) bool { return a.Spec.Node == b.Spec.Node }

// Reconcile implements control.Controller.
func (Controller) Reconcile(_ context.Context, tx *control.Tx, name string) (control.Result, error) {
	a, ok := control.Get[v1.FloatingAddress](tx, name)
	if !ok {
		return control.Result{}, nil
	}
	s := survey(tx, a, control.List[v1.Node](tx))
	node, ready := s.verdict()
	ready.Type = v1.ConditionReady
	switch {
	case node != "" && node != a.Status.Node:
		tx.Event(a, "Taken", "node %s now holds %s", node, a.Spec.Address)
	case ready.Reason == reasonInUse && s.was.Reason != reasonInUse:
		tx.Warn(a, reasonInUse, "%s", ready.Message)
	}
	control.Modify(tx, a, func(a *v1.FloatingAddress) {
		a.Status = v1.FloatingAddressStatus{ObservedGeneration: a.Metadata.Generation, Node: node, Standby: s.standby,
			MissingIngress: s.missingIngress, Conditions: a.Status.Conditions.With(ready, tx.Now())}
	})
	return control.Result{}, nil
}

// reports are those of the nodes that an address selects.
type reports struct {
	address        *v1.FloatingAddress
	was            meta.Condition
	selected       []*v1.Node
	byMAC          map[string]*v1.Node
	missingIngress map[string]string

	// These are about the nodes that are Ready.
	holders   []*v1.Node
	standby   []string // the healthy ones
	answering []string // what standbys hear
	able      bool     // one at least stands by
	awaited   bool     // one at least has not reported
}

func survey(tx *control.Tx, a *v1.FloatingAddress, nodes []*v1.Node) *reports {
	s := &reports{address: a, was: a.Status.Conditions.Find(v1.ConditionReady), byMAC: map[string]*v1.Node{}}
	constraints := a.Spec.Nodes.Parse()
	for _, n := range nodes {
		for _, r := range n.Status.FloatingAddresses { // a node that is cut off goes on with an earlier spec
			if r.Name == a.Metadata.Name && r.MAC != "" {
				s.byMAC[r.MAC] = n
			}
		}
		if constraints.FirstUnmet(n) != "" {
			continue
		}
		s.selected = append(s.selected, n)
		switch r := v1.FloatingReport(n, a); {
		case n.Status.State != v1.NodeReady:
		case r.State == v1.FloatingHolding:
			s.holders = append(s.holders, n)
		case r.State == v1.FloatingStandby:
			if s.able = true; r.Problem == "" {
				s.standby = append(s.standby, n.Metadata.Name)
			}
			if r.Answering != "" {
				s.answering = append(s.answering, r.Answering)
			}
		case r.State == "":
			s.awaited = true
		}
	}
	s.missingIngress = missingIngresses(a, candidatesOf(tx, a, s.selected), control.List[v1.Ingress](tx))
	s.standby = slices.DeleteFunc(s.standby, func(node string) bool { return s.missingIngress[node] != "" })
	return s
}

func condition(status meta.ConditionStatus, reason, format string, args ...any) meta.Condition {
	return meta.Condition{Status: status, Reason: reason, Message: fmt.Sprintf(format, args...)}
}

// verdict returns the node that holds the address, and the condition Ready.
func (s *reports) verdict() (string, meta.Condition) {
	switch {
	case len(s.holders) > 1:
		return s.severalHolders()
	case len(s.holders) == 0:
		return s.noHolder()
	}
	n := s.holders[0]
	if v1.FloatingReport(n, s.address).Problem != "" {
		return n.Metadata.Name, condition(meta.False, reasonUnhealthy, "%s", s.summary(n))
	}
	if ingress := s.missingIngress[n.Metadata.Name]; ingress != "" {
		return n.Metadata.Name, condition(meta.False, reasonUnhealthy,
			"node %s holds it, but ingress %s does not select that node", n.Metadata.Name, ingress)
	}
	return n.Metadata.Name, condition(meta.True, reasonHeld, "%s", s.summary(n))
}

func (s *reports) summary(n *v1.Node) string {
	return "node " + n.Metadata.Name + " " + v1.FloatingSummary(n, s.address)
}

// severalHolders names the holder that came last. The report of one that has died stays until the leader misses it.
func (s *reports) severalHolders() (string, meta.Condition) {
	var names []string
	for _, n := range s.holders {
		names = append(names, n.Metadata.Name)
	}
	node := s.address.Status.Node
	if s.was.Reason != reasonSeveralHolders || !slices.Contains(names, node) {
		node = names[slices.IndexFunc(names, func(name string) bool { return name != node })]
	}
	return node, condition(meta.Unknown, reasonSeveralHolders, "nodes %s report that they hold it: it has just moved, or they cannot reach each other",
		strings.Join(names, " and "))
}

// noHolder goes by what the standbys hear, since no node that is Ready holds the address.
func (s *reports) noHolder() (string, meta.Condition) {
	for _, mac := range s.answering {
		switch n := s.byMAC[mac]; {
		case n != nil && n.Status.State != v1.NodeReady:
			return n.Metadata.Name, condition(meta.Unknown, reasonHolderSilent, "node %s answers for it, but is %s", n.Metadata.Name, n.Status.State)
		case n == nil && !s.awaited:
			return "", condition(meta.False, reasonInUse, "another machine has %s, with the hardware address %s", s.address.Spec.Address, mac)
		}
	}
	if s.able || s.awaited {
		return "", condition(meta.False, reasonPending, "no node has taken it yet")
	}
	for _, n := range s.selected {
		if v1.FloatingReport(n, s.address).State == v1.FloatingHolding {
			return "", condition(meta.Unknown, reasonHolderSilent, "node %s held it, and is %s; no other node can tell whether it answers",
				n.Metadata.Name, n.Status.State)
		}
	}
	if len(s.selected) == 0 {
		return "", condition(meta.False, reasonNoNode, "no node matches its constraints")
	}
	return "", condition(meta.False, reasonNoNode, "no node can hold it; %s", s.summary(s.selected[0]))
}
