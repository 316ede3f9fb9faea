package loader

import (
	"context"
	"slices"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/compose"
	"warren.io/warren/runtime/manifest"
)

// FitToSite leaves out of Compose services what a site does not allow and they can run without. It refuses to cut a
// deployed one off where its files do not show that: they have ports, but those are not published on macvlan, nor for
// IPv4 at [::].
func (r *Result) FitToSite(ctx context.Context, site Site) error {
	if site.Connect == nil {
		return nil
	}
	d := &deployed{Site: site, ctx: ctx, read: r}
	var problems []manifest.Problem
	for _, p := range r.projects {
		for _, o := range p.Objects {
			s, ok := o.(*v1.Service)
			if !ok {
				continue
			}
			r.Warnings = append(p.LeaveOutForbidden(s, d), r.Warnings...) // a status shows only the first ones
			if why := d.whyCutOff(p, s); why != "" {
				file, line := p.Place(s.Key())
				problems = append(problems, problem(file, line, "service %s %s", s.Metadata.Name, why))
			}
		}
	}
	if d.err != nil || len(problems) == 0 {
		return d.err
	}
	return &manifest.Problems{List: problems}
}

// whyCutOff returns "" if a service may be applied. Files that are read again unasked must close nothing at all.
func (d *deployed) whyCutOff(p *compose.Project, s *v1.Service) string {
	hasNoWayIn := p.WritesPorts(s.Metadata.Name) && len(s.Spec.Published())+len(s.Spec.LAN) == 0
	if hasNoWayIn && publishesOnIPv4(d.Service(s.Key())) {
		return "would lose its published ports, and has no address on the LAN; add the network default, " +
			"or remove ports; an address takes ipv4_address, and the permission HostNetwork"
	}
	if !isExclusive(s) && !hasIPv6OnlyPort(s) {
		return ""
	}
	switch was, _ := d.unasked(s).(*v1.Service); {
	case was == nil:
	case isExclusive(s) && !isExclusive(was):
		return "would be only on the LAN, although no file was saved; " +
			"add the network default, or touch a file to accept that"
	case hasIPv6OnlyPort(s) && !hasIPv6OnlyPort(was):
		return "would close its ports at [::] for IPv4, although no file was saved; " +
			"remove [::], or touch a file to accept that"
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
