package undo

import (
	"maps"
	"slices"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/policy/kinds"
	"warren.io/warren/runtime/policy/routing"
)

// ClusterKinds returns the kinds of Input.Cluster: those that give access to a site, or name credentials.
func ClusterKinds() (names []string) {
	for _, k := range v1.Kinds {
		if r := kinds.Of(k.Name).Rollback; r != kinds.Reverted && r != kinds.NotInSets {
			names = append(names, k.Name)
		}
	}
	return names
}

// accessKeys returns the objects by which a site is managed and reports failures, and the credentials that Warren itself
// uses. Their earlier versions may have been revoked or have expired, and no later commit could repair that.
func (in Input) accessKeys() map[meta.Key]bool {
	suspects := slices.Clone(in.Faulty)
	for _, key := range in.Faulty {
		suspects = append(suspects, referencesOf(in.Wanted[key])...)
	}
	var keys, ofVolumes []meta.Key
	for key, o := range in.Cluster {
		switch o := o.(type) {
		case *v1.Service, *v1.CronJob, *v1.Job:
			keys = append(keys, secretKey(v1.TemplateOf(o).ImageCredentials))
		case *v1.Volume:
			login := secretKey(o.Spec.Credentials)
			ofVolumes = append(ofVolumes, login, secretKey(o.Spec.Backup.Passphrase.Secret))
			was, existed := in.Good[key].(*v1.Volume)
			moved := existed && v1.ServerOf(was.Spec.Driver, was.Spec.Source) != v1.ServerOf(o.Spec.Driver, o.Spec.Source)
			if moved || slices.Contains(suspects, key) { // the login is for another server, or may be the fault
				suspects = append(suspects, login)
			}
		case *v1.Ingress:
			if !slices.Contains(in.Faulty, key) {
				keys = append(keys, referencesOf(o)...)
			}
			for _, name := range o.Spec.PasswordSecrets() {
				keys = append(keys, secretKey(name))
			}
		default:
			keys = append(append(keys, key), referencesOf(o)...)
		}
	}
	ofVolumes = slices.DeleteFunc(ofVolumes, func(key meta.Key) bool { return slices.Contains(suspects, key) })
	access := map[meta.Key]bool{}
	for _, key := range append(keys, ofVolumes...) {
		if in.Wanted[key] != nil {
			access[key] = true
		}
	}
	for key, o := range in.Good {
		if kinds.Of(key.Kind).Rollback == kinds.NeverRestored || servesUI(o) {
			access[key] = true
		}
	}
	for key, o := range in.Wanted {
		if servesUI(o) {
			access[key] = true
		}
	}
	return access
}

// servesUI reports whether an object publishes the page. Operators write Trials, so no undo may touch it.
func servesUI(o meta.Object) bool {
	ing, ok := o.(*v1.Ingress)
	return ok && ing.Spec.UIHost() != ""
}

// protectRoutes keeps the Ingresses without which a route would be protected less, whatever the rules have decided.
func (p *planner) protectRoutes() {
	wanted := p.routesOf(p.Wanted)
	for {
		var involved []meta.Key
		for _, route := range wanted.Compare(p.routesOf(p.mix())) {
			// A check that a trial has changed may be what locks the user out.
			if route.IsExposed() || !p.Unconfirmed && len(route.Losses()) > 0 {
				involved = append(involved, route.Before.Ingress, route.After.Ingress)
			}
		}
		key, found := first(involved, p.goesBack)
		if !found {
			return
		}
		p.keepIngress(key)
	}
}

// routesOf includes the Ingresses of others, whose rules get the requests of a rule that is removed.
func (p *planner) routesOf(own Objects) routing.Table {
	all := Objects{}
	maps.Copy(all, p.Cluster)
	maps.DeleteFunc(all, func(key meta.Key, _ meta.Object) bool { return p.differs[key] })
	maps.Copy(all, own)
	return routing.Of(all)
}

// keepIngress keeps an Ingress with its passwords and its new Secrets. Those with which it has traded routes stay too,
// or a route would be lost or claimed twice.
func (p *planner) keepIngress(key meta.Key) {
	p.steps[key] = v1.UndoStep{Object: key, Stays: true, Reason: v1.UndoProtection}
	if ing, ok := p.Wanted[key].(*v1.Ingress); ok {
		for _, used := range ing.Spec.References() {
			if p.Good[used] == nil || slices.Contains(ing.Spec.PasswordSecrets(), used.Name) {
				p.steps[used] = v1.UndoStep{Object: used, Stays: true, Reason: v1.UndoNeeded, Cause: key}
				p.access[used] = true // so that none of its values goes back
			}
		}
	}
	for _, other := range p.changed {
		hasTraded := shareRoute(p.Wanted[key], p.Good[other]) || shareRoute(p.Good[key], p.Wanted[other])
		if hasTraded && p.goesBack(other) {
			p.keepIngress(other)
		}
	}
}

func shareRoute(a, b meta.Object) bool {
	return slices.ContainsFunc(routing.Rules(a), func(x v1.IngressRule) bool {
		return slices.ContainsFunc(routing.Rules(b), func(y v1.IngressRule) bool { return x.Route() == y.Route() })
	})
}

// UndoneCredentials names the Secrets, and the variables that a function selects, which get their earlier values.
func (p Plan) UndoneCredentials(later Objects, variables func(later, restored v1.Env) []string) (names []string) {
	for _, step := range p.Steps {
		key := step.Object
		if p.Objects[key] == nil {
			continue
		}
		isRestored := func(v value) bool { return HasValue(p.Objects[key], v.name) }
		if key.Kind == v1.SecretKind.Name && slices.ContainsFunc(changedValues(key, later[key], p.Objects[key]), isRestored) {
			names = append(names, Ref(key))
		}
		if was := v1.TemplateOf(later[key]); was != nil && !step.Stays {
			for _, name := range variables(was.Env, v1.TemplateOf(p.Objects[key]).Env) {
				names = append(names, name+" of "+Ref(key))
			}
		}
	}
	return names
}
