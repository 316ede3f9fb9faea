package sets

import (
	"cmp"
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/sets"
)

// findRenames maps the old and the new key of each renamed service to each other. It knows them by their storage.
func findRenames(earlier, later map[meta.Key]meta.Object) map[meta.Key]meta.Key {
	type pair struct {
		old, next meta.Key
		score     int
	}
	var pairs []pair
	newcomers := servicesOnlyIn(later, earlier)
	for _, old := range servicesOnlyIn(earlier, later) {
		for _, next := range newcomers {
			if score := resemblance(&old.Spec, &next.Spec); score > 0 {
				pairs = append(pairs, pair{old.Key(), next.Key(), score})
			}
		}
	}
	slices.SortStableFunc(pairs, func(a, b pair) int { return b.score - a.score })
	otherName := map[meta.Key]meta.Key{}
	for _, p := range pairs {
		if otherName[p.old].Name == "" && otherName[p.next].Name == "" {
			otherName[p.old], otherName[p.next] = p.next, p.old
		}
	}
	return otherName
}

// resemblance tells a renamed database from a backup beside it. It is 0 for services without common storage.
func resemblance(a, b *v1.ServiceSpec) (score int) {
	mount := a.CommonStorage(&b.TaskTemplate, true)
	if mount == nil {
		return 0
	}
	for _, same := range []bool{
		slices.ContainsFunc(b.Mounts, func(m v1.Mount) bool { return m.Path == mount.Path }),
		a.Image == b.Image,
		slices.Equal(a.Command, b.Command) && slices.Equal(a.Args, b.Args),
		slices.Equal(a.Env, b.Env),
		slices.Equal(a.Ports, b.Ports),
		a.Restart.Policy == b.Restart.Policy,
	} {
		if same {
			score++
		}
	}
	return 1 + score
}

// withoutTakers keeps no service that has taken over the storage of one that goes back, or both would write it.
func withoutTakers(keep *sets.Keep, earlier, later map[meta.Key]meta.Object) *sets.Keep {
	share := func(a, b meta.Object) bool {
		x, isService := a.(*v1.Service)
		y, isServiceToo := b.(*v1.Service)
		return isService && isServiceToo && x.Spec.CommonStorage(&y.Spec.TaskTemplate, true) != nil
	}
	hasTaken := func(name string) bool {
		taker := meta.Key{Kind: v1.ServiceKind.Name, Name: name}
		for giver, was := range earlier {
			is := later[giver]
			handedOver := is != nil && share(was, later[taker]) && !share(is, later[taker]) && !share(was, earlier[taker])
			if handedOver && !slices.Contains(keep.Services, giver.Name) {
				return true
			}
		}
		return false
	}
	return &sets.Keep{Services: slices.DeleteFunc(slices.Clone(keep.Services), hasTaken), Faulty: keep.Faulty}
}

// reconnect lets the objects of a mixture of two revisions find each other. Each refers to services by the names in
// its own revision, and the mixture may have a service under the other name, or not at all.
func reconnect(mixture []meta.Object, earlier, later map[meta.Key]meta.Object, otherName map[meta.Key]meta.Key) {
	heirs := map[string]string{} // of the services that are left out; "" if there is none
	present := byKey(mixture)
	for _, gone := range slices.Concat(servicesOnlyIn(earlier, present), servicesOnlyIn(later, present)) {
		heirs[gone.Metadata.Name] = ""
		if heir, ok := present[otherName[gone.Key()]].(*v1.Service); ok {
			heirs[gone.Metadata.Name] = heir.Metadata.Name
			inheritNames(heir, gone)
		}
	}
	for _, o := range mixture {
		switch o := o.(type) {
		case *v1.Service:
			o.Spec.DependsOn = redirect(o.Spec.DependsOn, heirs)
			if heir, isGone := heirs[o.Spec.NamespaceOwner()]; isGone && !isKeptMigration(o, later) {
				was := cmp.Or(earlier[o.Key()], earlier[otherName[o.Key()]])
				setNamespaceOwner(&o.Spec, cmp.Or(heir, namespaceOwner(was, present), o.Spec.NamespaceOwner()))
			}
		case *v1.Job:
			o.Spec.DependsOn = redirect(o.Spec.DependsOn, heirs)
		case *v1.CronJob:
			o.Spec.JobTemplate.DependsOn = redirect(o.Spec.JobTemplate.DependsOn, heirs)
		case *v1.Ingress:
			for i, rule := range o.Spec.Rules {
				o.Spec.Rules[i].Service = cmp.Or(heirs[rule.Service], rule.Service)
				if a := rule.ForwardAuth; a != nil {
					a.Service = cmp.Or(heirs[a.Service], a.Service)
				}
			}
		}
	}
}

// isKeptMigration reports whether a service is from the later revision, in which something waits for it to complete.
// If a rollback changed its template, it would pass for restored, and so for complete.
func isKeptMigration(svc *v1.Service, later map[meta.Key]meta.Object) bool {
	if later[svc.Key()] != svc {
		return false
	}
	awaits := func(on v1.Dependency) bool { return on.Key() == svc.Key() && on.Condition == v1.DependsCompleted }
	for _, o := range later {
		if slices.ContainsFunc(v1.DependenciesOf(o), awaits) {
			return true
		}
	}
	return false
}

func setNamespaceOwner(s *v1.ServiceSpec, owner string) {
	for _, field := range []*string{&s.NetworkOf, &s.IPCOf, &s.PIDOf} {
		if *field != "" {
			*field = owner
		}
	}
}

// namespaceOwner returns the service whose namespaces o shares, if that is present and is no guest itself. Such a
// service rarely has storage, by which its rename would be known. o may be nil.
func namespaceOwner(o meta.Object, present map[meta.Key]meta.Object) string {
	svc, ok := o.(*v1.Service)
	if !ok {
		return ""
	}
	owner, ok := present[meta.Key{Kind: v1.ServiceKind.Name, Name: svc.Spec.NamespaceOwner()}].(*v1.Service)
	if !ok || owner.Spec.NamespaceOwner() != "" {
		return ""
	}
	return owner.Metadata.Name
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
