package undo

import (
	"cmp"
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/policy/routing"
)

func shareStorage(a, b meta.Object) bool {
	x, isService := a.(*v1.Service)
	y, isServiceToo := b.(*v1.Service)
	return isService && isServiceToo && x.Spec.CommonStorage(&y.Spec.TaskTemplate, true) != nil
}

// successors returns the services that write the storage of one that a revision lacks, and that only this revision
// has. If some run the same image, whatever its tag, the others do not count: a backup is no successor of a database.
func successors(key meta.Key, from, to Objects) []meta.Key {
	svc, ok := from[key].(*v1.Service)
	if !ok || to[key] != nil || !svc.Spec.WritesStorage() {
		return nil
	}
	all, same := Objects{}, Objects{}
	for other, o := range to {
		if from[other] != nil || !shareStorage(svc, o) {
			continue
		}
		all[other] = o
		if Repository(v1.TemplateOf(o).Image) == Repository(svc.Spec.Image) {
			same[other] = o
		}
	}
	if len(same) > 0 {
		return Keys(same)
	}
	return Keys(all)
}

// Repository returns an image without its tag and digest.
func Repository(image string) string {
	image, _, _ = strings.Cut(image, "@")
	if colon := strings.LastIndex(image, ":"); colon > strings.LastIndex(image, "/") {
		return image[:colon]
	}
	return image
}

// otherName returns the name that a service has in the other revision, or "" unless that is certain.
func (g *graph) otherName(key meta.Key) string {
	if all := append(successors(key, g.Good, g.Wanted), successors(key, g.Wanted, g.Good)...); len(all) == 1 {
		return all[0].Name
	}
	return ""
}

// reconnect lets the objects of a mix find each other. Each refers to services by the names in its own revision, and
// the mix may have a service under the other name, or not at all.
func (p *planner) reconnect(mix Objects) Objects {
	if !slices.ContainsFunc(p.changed, func(key meta.Key) bool { return p.stays(key) && p.serves(key) }) {
		return mix
	}
	var migrations []meta.Key
	for key, o := range mix {
		mix[key] = o.Clone()
		migrations = append(migrations, migrationsOf(p.Wanted[key])...)
	}
	heirs := map[string]string{} // of the services that the mix lacks; "" if there is none
	for _, key := range p.changed {
		gone, ok := cmp.Or(p.Good[key], p.Wanted[key]).(*v1.Service)
		if !ok || mix[key] != nil {
			continue
		}
		heirs[key.Name] = ""
		if heir, ok := mix[serviceKey(p.otherName(key))].(*v1.Service); ok {
			heirs[key.Name] = heir.Metadata.Name
			inheritNames(heir, gone)
		}
	}
	for key, o := range mix {
		switch o := o.(type) {
		case *v1.Service:
			o.Spec.DependsOn = redirect(o.Spec.DependsOn, heirs)
			wouldRunAgain := p.stays(key) && slices.Contains(migrations, key)
			if heir, isGone := heirs[o.Spec.NamespaceOwner()]; isGone && !wouldRunAgain {
				earlier := namespaceOwner(cmp.Or(p.Good[key], p.Good[serviceKey(p.otherName(key))]))
				setNamespaceOwner(&o.Spec, mix[serviceKey(cmp.Or(heir, earlier))])
			}
		case *v1.Job:
			o.Spec.DependsOn = redirect(o.Spec.DependsOn, heirs)
		case *v1.CronJob:
			o.Spec.JobTemplate.DependsOn = redirect(o.Spec.JobTemplate.DependsOn, heirs)
		case *v1.Ingress:
			for i, rule := range o.Spec.Rules {
				o.Spec.Rules[i].Service = cmp.Or(heirs[rule.Service], rule.Service)
				p.followPorts(key, &o.Spec.Rules[i])
				if a := rule.ForwardAuth; a != nil {
					a.Service = cmp.Or(heirs[a.Service], a.Service)
				}
			}
		}
	}
	return mix
}

// followPorts gives a rule the ports that its Ingress names in the revision from which the mix has the service.
func (p *planner) followPorts(ingress meta.Key, rule *v1.IngressRule) {
	beside := func(service string) v1.IngressRule {
		rules := routing.Rules(p.Good[ingress])
		if p.stays(serviceKey(service)) {
			rules = routing.Rules(p.Wanted[ingress])
		}
		i := slices.IndexFunc(rules, func(other v1.IngressRule) bool { return other.Route() == rule.Route() })
		if i < 0 || !p.differs[serviceKey(service)] {
			return *rule
		}
		return rules[i]
	}
	if other := beside(rule.Service); other.Service == rule.Service {
		rule.Port, rule.Protocol = other.Port, other.Protocol
	}
	if auth := rule.ForwardAuth; auth != nil {
		if other := beside(auth.Service).ForwardAuth; other != nil && other.Service == auth.Service {
			auth.Port = other.Port
		}
	}
}

// setNamespaceOwner does nothing without a possible owner. The service then waits, rather than bypass what may be a VPN.
func setNamespaceOwner(s *v1.ServiceSpec, owner meta.Object) {
	for _, field := range []*string{&s.NetworkOf, &s.IPCOf, &s.PIDOf} {
		if *field != "" && owner != nil && namespaceOwner(owner) == "" {
			*field = owner.Key().Name
		}
	}
}

// inheritNames makes the DNS names of a service lead to its heir.
func inheritNames(heir, gone *v1.Service) {
	names := []string{gone.Metadata.Name}
	for _, domain := range gone.Spec.DNS.Searches { // in the project shop, shop-db is db.shop
		project, _ := strings.CutSuffix(domain, ".warren")
		if own, ok := strings.CutPrefix(gone.Metadata.Name, project+"-"); ok {
			names = append(names, own+"."+project)
		}
	}
	spec := &heir.Spec
	add := func(to *[]string, names []string) {
		for _, name := range names {
			has := slices.Contains(spec.Aliases, name) || slices.Contains(spec.TaskAliases, name)
			if !has && v1.IsAlias(name) && len(*to) < v1.MaxAliases {
				*to = append(*to, name)
			}
		}
	}
	add(&spec.TaskAliases, gone.Spec.TaskAliases)
	add(&spec.Aliases, append(names, gone.Spec.Aliases...))
}

// redirect returns dependencies on the heirs of services. It omits those without one, which nothing could ever meet.
func redirect(all []v1.Dependency, heirs map[string]string) (met []v1.Dependency) {
	for _, on := range all {
		heir, isGone := heirs[on.Service]
		if isGone {
			on.Service = heir
		}
		isListed := slices.ContainsFunc(met, func(other v1.Dependency) bool { return other.Key() == on.Key() })
		if !isGone || heir != "" && !isListed {
			met = append(met, on)
		}
	}
	return met
}
