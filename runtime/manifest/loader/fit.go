package loader

import (
	"context"
	"slices"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/compose"
	"warren.io/warren/runtime/manifest"
)

// FitToSite leaves out of Compose services what a site does not allow and they can run without. It keeps a deployed one
// reachable where its files do not show that it would be cut off: they have ports, but those are not published on
// macvlan, nor for IPv4 at [::].
func (r *Result) FitToSite(ctx context.Context, site Site) error {
	if site.Connect == nil {
		return nil
	}
	d := &deployed{Site: site, ctx: ctx, read: r}
	var warnings []manifest.Problem
	for _, p := range r.projects {
		for _, o := range p.Objects {
			s, ok := o.(*v1.Service)
			if !ok {
				continue
			}
			warnings = append(warnings, p.LeaveOutForbidden(s, d)...)
			d.fitSeeds(s)
			if kept := d.keepReachable(p, s); kept != "" {
				file, line := p.Place(s.Key())
				warnings = append(warnings, problem(file, line, "unlike in Docker, service %s %s", s.Metadata.Name, kept))
			}
		}
	}
	r.Warnings = append(warnings, r.Warnings...) // a status shows only the first ones
	return d.err
}

// fitSeeds lets a service with directories be deployed in the middle of an upgrade. An edit of them has to wait for its
// end, for which manifest.Compare refuses it.
func (d *deployed) fitSeeds(s *v1.Service) {
	for i := range s.Spec.Mounts {
		m := &s.Spec.Mounts[i]
		if !m.Seed.Follow || m.ArchiveImage != "" {
			continue
		}
		sample := meta.New[v1.Service]("sample")
		sample.Spec.Mounts = []v1.Mount{*m}
		m.Seed.Follow = !d.hasNodeWithout(sample)
	}
}

// keepReachable says what a service keeps, if anything. Files that are read again unasked close nothing at all.
func (d *deployed) keepReachable(p *compose.Project, s *v1.Service) string {
	hasNoWayIn := p.HasUnpublishedPorts(s) && len(s.Spec.LAN) == 0
	if hasNoWayIn && publishesOnIPv4(d.Service(s.Key())) {
		d.read.Warnings = p.Publish(s, d.read.Warnings)
		return "keeps its published ports until it has an address on the LAN"
	}
	if !isExclusive(s) && !hasIPv6OnlyPort(s) {
		return ""
	}
	switch was, _ := d.unasked(s).(*v1.Service); {
	case was == nil:
	case isExclusive(s) && !isExclusive(was):
		for i := range s.Spec.LAN {
			s.Spec.LAN[i].Exclusive = false
		}
		if publishesOnIPv4(was) {
			d.read.Warnings = p.Publish(s, d.read.Warnings)
		}
		return "keeps its connections to and through its node until a file is saved"
	case hasIPv6OnlyPort(s) && !hasIPv6OnlyPort(was):
		s.Spec.Ports, s.Spec.NodePorts, s.Spec.VIP = was.Spec.Ports, was.Spec.NodePorts, was.Spec.VIP
		return "keeps its ports at [::] open on IPv4 until a file is saved"
	}
	return ""
}

// Allows implements compose.Cluster. A Cluster among the files is applied with them.
func (d *deployed) Allows(p v1.Permission) bool {
	for _, o := range slices.Concat(d.read.Objects(), d.list(v1.ClusterKind.Name)) {
		if cluster, ok := o.(*v1.Cluster); ok {
			return slices.Contains(cluster.Spec.Allow, p)
		}
	}
	return false
}

// Service implements compose.Cluster.
func (d *deployed) Service(key meta.Key) *v1.Service {
	for _, o := range d.list(key.Kind) {
		if o.Key() == key {
			return o.(*v1.Service)
		}
	}
	return nil
}

func publishesOnIPv4(s *v1.Service) bool {
	return s != nil && slices.ContainsFunc(s.Spec.Published(), func(p v1.NodePort) bool { return !p.IsIPv6Only() })
}

func hasIPv6OnlyPort(s *v1.Service) bool {
	return slices.ContainsFunc(s.Spec.NodePorts, v1.NodePort.IsIPv6Only)
}

func isExclusive(s *v1.Service) bool {
	return slices.ContainsFunc(s.Spec.LAN, func(l v1.LANInterface) bool { return l.Exclusive })
}
