package manifest

import (
	"fmt"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/policy/ties"
)

// standbys finds the services that cannot follow a volume to its standby, or not with all of their data.
func (c *checker) standbys() {
	var nodes []*v1.Node
	for _, o := range c.before(v1.NodeKind) {
		nodes = append(nodes, o.(*v1.Node))
	}
	for _, o := range append(c.planned(), c.unplanned(v1.ServiceKind)...) {
		if svc, ok := o.(*v1.Service); ok {
			c.standbyOf(svc, nodes)
		}
	}
}

func (c *checker) standbyOf(svc *v1.Service, nodes []*v1.Node) {
	changes := func(key meta.Key) bool {
		step, ok := c.byKey[key]
		return ok && step.writes()
	}
	var copied, others []*v1.Volume
	isAffected := changes(svc.Key())
	for _, name := range meta.SortedKeys(svc.Spec.Volumes()) {
		v, ok := c.after(v1.VolumeKind, name).(*v1.Volume)
		switch {
		case !ok || v.Spec.Remote():
			continue
		case v.Spec.Standby.Every > 0:
			copied = append(copied, v)
		default:
			others = append(others, v)
		}
		isAffected = isAffected || changes(v.Key())
	}
	if !isAffected || len(copied) == 0 {
		return
	}
	for _, problem := range takeoverProblems(svc, copied[0], others, nodes) {
		c.add(NoTakeover, svc.Key(), "service %s and the standby of volume %s: %s", svc.Metadata.Name, copied[0].Metadata.Name, problem)
	}
}

// takeoverProblems returns what a service would lack on the standby of a volume. uncopied are its volumes without one.
func takeoverProblems(svc *v1.Service, v *v1.Volume, uncopied []*v1.Volume, nodes []*v1.Node) (all []string) {
	const cannot = "it cannot follow the volume, since "
	add := func(format string, args ...any) { all = append(all, fmt.Sprintf(format, args...)) }
	tied := ties.Of(svc, nil)
	if tied.HostPaths == ties.Holds {
		add(cannot + "it stays with the host paths that it writes; use a volume, or mount them read-only")
	}
	if tied.Uploads == ties.LeftBehind {
		add("what it writes to uploaded files does not follow the volume; use a volume, or mount them read-only")
	}
	for _, other := range uncopied {
		add(cannot+"its volume %s has no standby", other.Metadata.Name)
	}
	if svc.Spec.Mode == v1.Global {
		add(cannot + "each task of a global service belongs to its node")
	} else if unfit := unfitStandbys(svc, v, nodes); unfit != "" {
		add(cannot+"%s", unfit)
	}
	for _, l := range svc.Spec.LAN {
		if l.Parent != "" {
			add("it starts there only if that node has the link %s, too, for its LAN address %s", l.Parent, l.Address)
		} else {
			add("it starts there only if that node has an address in the network of its LAN address %s, too", l.Address)
		}
	}
	return all
}

// unfitStandbys returns why no second node could run a service, or "". A cluster of one node may yet get another.
func unfitStandbys(svc *v1.Service, v *v1.Volume, nodes []*v1.Node) string {
	constraints := svc.Spec.Placement.ParseConstraints()
	fitting, lacks := 0, []string(nil)
	for _, n := range nodes {
		unmet := constraints.FirstUnmet(n)
		switch name := n.Metadata.Name; {
		case v1.IsWitness(n):
		case unmet == "":
			fitting++
		case name == v.Spec.Standby.Node:
			return fmt.Sprintf("node %s does not have %s", name, unmet)
		default:
			lacks = append(lacks, fmt.Sprintf("node %s does not have %s", name, unmet))
		}
	}
	if fitting > 1 {
		return ""
	}
	return strings.Join(lacks[:min(len(lacks), 2)], ", and ")
}
