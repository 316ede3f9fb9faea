package undo

import (
	"maps"
	"slices"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

// A value is a key of a Secret or Config. Each value follows its readers, since services that stay and services that go
// back may share one object.
type value struct {
	source meta.Key
	name   string
}

// contentOf returns the values in the manifest of a Secret or Config. It returns none for other objects, and for nil.
func contentOf(source meta.Object) map[string]string {
	content := map[string]string{}
	switch o := source.(type) {
	case *v1.Secret:
		for _, key := range o.Spec.Keys { // listed without a value
			content[key.Name] = ""
		}
		maps.Copy(content, o.Spec.StringData.Values)
		for name, data := range o.Spec.Data.Values {
			content[name] = string(data)
		}
	case *v1.Config:
		maps.Copy(content, o.Spec.Data)
		for name, data := range o.Spec.BinaryData {
			content[name] = string(data)
		}
	}
	return content
}

// HasValue reports whether the manifest of a Secret or Config has a key.
func HasValue(source meta.Object, name string) bool {
	_, ok := contentOf(source)[name]
	return ok
}

// changedValues returns the values in which two versions of a source differ, sorted. Either may be nil.
func changedValues(source meta.Key, was, is meta.Object) (changed []value) {
	earlier, later := contentOf(was), contentOf(is)
	all := maps.Clone(earlier)
	maps.Copy(all, later)
	for _, name := range meta.SortedKeys(all) {
		x, existed := earlier[name]
		if y, exists := later[name]; x != y || existed != exists {
			changed = append(changed, value{source, name})
		}
	}
	return changed
}

// reads reports whether an object that refers to the source of a value gets that value.
func reads(o meta.Object, v value) bool {
	t := v1.TemplateOf(o)
	if t == nil || v.source == secretKey(t.ImageCredentials) {
		return true
	}
	return slices.ContainsFunc(t.SourceUses(), func(use v1.SourceUse) bool {
		return use.From == v.source && (use.Key == "" || use.Key == v.name)
	})
}

// changedValuesOf returns the changed values that an object, which may be nil, reads.
func (g *graph) changedValuesOf(o meta.Object) (values []value) {
	for _, source := range referencesOf(o) {
		for _, v := range g.values[source] {
			if reads(o, v) {
				values = append(values, v)
			}
		}
	}
	return values
}

// isMerged reports whether a source gets each of its values from the revision of its readers. The rules decide about
// one that is new or deleted.
func (g *graph) isMerged(key meta.Key) bool {
	return len(g.values[key]) > 0 && g.Good[key] != nil && g.Wanted[key] != nil && !g.access[key]
}

// isTakenBack reports whether a value goes back because it may be part of the failure. It stays with a new version
// that stays, which may not run without it.
func (p *planner) isTakenBack(v value) bool {
	isKeptVersion := func(reader meta.Key) bool { return p.stays(reader) && p.differs[reader] && p.isNewVersion(reader) }
	isLaterPassword := v.source.Kind == v1.SecretKind.Name && p.edited[v.source]
	isInvolved := func(reader meta.Key) bool {
		reason := p.steps[reader].Reason
		isBystander := !p.Unconfirmed && (reason == v1.UndoSameChange || reason == v1.UndoNeeded)
		return p.goesBack(reader) && !isBystander && (!isLaterPassword || reason == v1.UndoFailed)
	}
	if !p.isMerged(v.source) || !p.suspect[v.source] || slices.ContainsFunc(p.readers[v], isKeptVersion) {
		return false
	}
	return slices.ContainsFunc(p.earlierReaders[v], isInvolved) || slices.ContainsFunc(p.readers[v], isInvolved)
}

// stepOfValue says which version of a value a mix gets. required has the objects that cannot start without a value.
func (p *planner) stepOfValue(v value, required map[value]meta.Key) v1.UndoStep {
	step := func(stays bool, cause meta.Key) v1.UndoStep {
		return v1.UndoStep{Object: v.source, Stays: stays, Reason: v1.UndoNeeded, Cause: cause}
	}
	user, isRequired := required[v]
	if isRequired && HasValue(p.Good[v.source], v.name) != HasValue(p.Wanted[v.source], v.name) {
		return step(HasValue(p.Wanted[v.source], v.name), user)
	}
	if p.isTakenBack(v) {
		reader, _ := first(slices.Concat(p.earlierReaders[v], p.readers[v]), p.goesBack)
		return step(goesBack, reader)
	}
	if reader, ok := first(p.readers[v], p.stays); ok {
		return step(stays, reader)
	}
	return p.steps[v.source]
}

// requiredValues returns the values that workloads name, each with one of those workloads.
func requiredValues(all ...Objects) map[value]meta.Key {
	required := map[value]meta.Key{}
	for _, objects := range all {
		for _, key := range Keys(objects) {
			if t := v1.TemplateOf(objects[key]); t != nil {
				for _, use := range t.SourceUses() {
					if !use.Optional {
						required[value{use.From, use.Key}] = key
					}
				}
			}
		}
	}
	return required
}

// mergeSources gives the Secrets and Configs of a mix the values that its other objects need. A source counts as
// staying if one of its values does.
func (p *planner) mergeSources(mix Objects) {
	required, steps := requiredValues(p.others, mix), map[meta.Key]v1.UndoStep{}
	restored := map[value]bool{}
	for _, key := range slices.DeleteFunc(slices.Clone(p.changed), func(key meta.Key) bool { return !p.isMerged(key) }) {
		mix[key] = p.Wanted[key].Clone()
		for _, v := range p.values[key] {
			step := p.stepOfValue(v, required)
			if !step.Stays {
				restored[v] = true
				copyValue(mix[key], p.Good[key], v.name)
			}
			if !steps[key].Stays {
				steps[key] = step
			}
		}
		if !steps[key].Stays {
			mix[key] = p.Good[key]
		}
	}
	for _, key := range p.changed { // an object that has only changed by its values runs with whatever they get
		values := p.changedValuesOf(p.Wanted[key])
		i := slices.IndexFunc(values, func(v value) bool { return restored[v] || !p.isMerged(v.source) && p.goesBack(v.source) })
		if isBack := i >= 0; !p.differs[key] && isBack == p.stays(key) {
			steps[key] = v1.UndoStep{Object: key, Stays: !isBack, Reason: v1.UndoDependant, Cause: values[max(i, 0)].source}
		}
	}
	maps.Copy(p.steps, steps)
}

// copyValue gives a source a value as another version of it has that, or removes it if the other has none.
func copyValue(to, from meta.Object, name string) {
	switch to := to.(type) {
	case *v1.Secret:
		from := &from.(*v1.Secret).Spec
		copyEntry(&to.Spec.StringData.Values, from.StringData.Values, name)
		copyEntry(&to.Spec.Data.Values, from.Data.Values, name)
		isNamed := func(key v1.DataKey) bool { return key.Name == name }
		to.Spec.Keys = slices.DeleteFunc(to.Spec.Keys, isNamed)
		if i := slices.IndexFunc(from.Keys, isNamed); i >= 0 {
			to.Spec.Keys = append(to.Spec.Keys, from.Keys[i])
		}
	case *v1.Config:
		from := &from.(*v1.Config).Spec
		copyEntry(&to.Spec.Data, from.Data, name)
		copyEntry(&to.Spec.BinaryData, from.BinaryData, name)
	}
}

func copyEntry[V any](to *map[string]V, from map[string]V, name string) {
	delete(*to, name)
	if v, ok := from[name]; ok {
		meta.SetEntry(to, name, v)
	}
}
