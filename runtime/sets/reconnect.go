package sets

import (
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

// reconnect lets the objects of a mixture of two revisions find each other. Each refers to services by the names in
// its own revision, and the mixture may have a service under the other name, or not at all.
func reconnect(mixture []meta.Object, earlier, later map[meta.Key]meta.Object) {
	heirs := map[string]string{} // of the services that are left out; "" if there is none
	present := byKey(mixture)
	for _, revision := range []map[meta.Key]meta.Object{earlier, later} {
		newcomers := servicesOnlyIn(present, revision)
		for _, gone := range servicesOnlyIn(revision, present) {
			heirs[gone.Metadata.Name] = ""
			for _, heir := range newcomers {
				if heir.Spec.CommonStorage(&gone.Spec.TaskTemplate, true) != nil {
					heirs[gone.Metadata.Name] = heir.Metadata.Name
					inheritNames(heir, gone)
					break
				}
			}
		}
	}
	for _, o := range mixture {
		switch o := o.(type) {
		case *v1.Service:
			o.Spec.DependsOn = redirect(o.Spec.DependsOn, heirs)
		case *v1.CronJob:
			o.Spec.JobTemplate.DependsOn = redirect(o.Spec.JobTemplate.DependsOn, heirs)
		case *v1.Ingress:
			for i, rule := range o.Spec.Rules {
				if heir := heirs[rule.Service]; heir != "" {
					o.Spec.Rules[i].Service = heir
				}
			}
		}
	}
}

// servicesOnlyIn returns the services of a that b lacks, sorted by name.
func servicesOnlyIn(a, b map[meta.Key]meta.Object) (all []*v1.Service) {
	for key, o := range a {
		if s, ok := o.(*v1.Service); ok && b[key] == nil {
			all = append(all, s)
		}
	}
	slices.SortFunc(all, func(a, b *v1.Service) int { return strings.Compare(a.Metadata.Name, b.Metadata.Name) })
	return all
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
	for _, name := range append(names, gone.Spec.Aliases...) {
		has := slices.Contains(spec.Aliases, name) || slices.Contains(spec.TaskAliases, name)
		if !has && v1.IsAlias(name) && len(spec.Aliases) < v1.MaxAliases {
			spec.Aliases = append(spec.Aliases, name)
		}
	}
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
