package undo

import (
	"bytes"
	"cmp"
	"maps"
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

// Objects are the manifests of a revision.
type Objects map[meta.Key]meta.Object

// Index returns objects by their keys.
func Index(objects []meta.Object) Objects {
	index := Objects{}
	for _, o := range objects {
		index[o.Key()] = o
	}
	return index
}

// Keys returns the keys that any of some revisions has, sorted.
func Keys(revisions ...Objects) (keys []meta.Key) {
	for _, objects := range revisions {
		keys = slices.AppendSeq(keys, maps.Keys(objects))
	}
	slices.SortFunc(keys, func(a, b meta.Key) int { return cmp.Or(cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Name, b.Name)) })
	return slices.Compact(keys)
}

// Ref returns a key as KIND/NAME.
func Ref(key meta.Key) string { return strings.ToLower(key.String()) }

// Diff names the objects that differ between two revisions.
func Diff(earlier, later Objects) (refs []string) {
	for _, key := range Keys(earlier, later) {
		if !isUnchanged(earlier[key], later[key]) {
			refs = append(refs, Ref(key))
		}
	}
	return refs
}

// graph has the objects that a plan decides about, and what they need of each other.
type graph struct {
	Input
	// isUnapplied is set if Good runs, so that no later version has started.
	isUnapplied bool
	access      map[meta.Key]bool
	// differs compares the manifests of Good and Wanted, and edited those of Failed and Wanted.
	differs, edited map[meta.Key]bool
	// suspect has what the failed revision has changed, and changed what any has. Both include changes of sources.
	suspect map[meta.Key]bool
	changed []meta.Key
	// needs leads from an object to the changes that its later version needs, and neededBy back.
	needs, neededBy map[meta.Key][]meta.Key
	// heirs leads from a service to those that have taken over its storage, and givers back unless it was deleted.
	heirs, givers map[meta.Key][]meta.Key
	// values has the keys in which the two versions of a Secret or Config differ.
	values map[meta.Key][]value
	// readers leads from such a value to the objects whose later version reads it, and earlierReaders likewise.
	readers, earlierReaders map[value][]meta.Key
	// others are the objects of the cluster that no revision has.
	others Objects
}

func newGraph(in Input) *graph {
	g := &graph{
		Input: in, access: in.accessKeys(), others: in.others(),
		differs: map[meta.Key]bool{}, edited: map[meta.Key]bool{}, suspect: map[meta.Key]bool{},
		needs: map[meta.Key][]meta.Key{}, neededBy: map[meta.Key][]meta.Key{},
		heirs: map[meta.Key][]meta.Key{}, givers: map[meta.Key][]meta.Key{},
		values: map[meta.Key][]value{}, readers: map[value][]meta.Key{}, earlierReaders: map[value][]meta.Key{},
	}
	keys := Keys(in.Good, in.Failed, in.Wanted)
	for _, key := range keys {
		g.differs[key] = !isUnchanged(in.Good[key], in.Wanted[key])
		g.edited[key] = !sameManifest(in.Failed[key], in.Wanted[key])
		g.suspect[key] = !isUnchanged(in.Good[key], in.Failed[key])
		if isSource(key) && g.differs[key] && !g.access[key] {
			g.values[key] = changedValues(key, in.Good[key], in.Wanted[key])
		}
	}
	for _, key := range keys {
		for _, v := range g.changedValuesOf(in.Wanted[key]) {
			g.readers[v] = append(g.readers[v], key)
			g.suspect[key] = g.suspect[key] || g.suspect[v.source]
		}
		for _, v := range g.changedValuesOf(in.Good[key]) {
			g.earlierReaders[v] = append(g.earlierReaders[v], key)
		}
		if g.isChanged(key) {
			g.changed = append(g.changed, key)
		}
	}
	for _, key := range g.changed {
		g.addNeeds(key)
		g.addHeirs(key)
	}
	for _, key := range Keys(g.others) {
		for _, need := range NeedsOf(g.others[key]) {
			if in.Good[need] == nil {
				g.neededBy[need] = append(g.neededBy[need], key)
			}
		}
	}
	return g
}

// others returns the objects of the cluster that somebody else has applied. A finished job needs nothing any more.
func (in Input) others() Objects {
	others := Objects{}
	for key, o := range in.Cluster {
		job, isJob := o.(*v1.Job)
		isOwn := in.Good[key] != nil || in.Failed[key] != nil || in.Wanted[key] != nil || o.Meta().Owner.Kind != ""
		if !isOwn && (!isJob || !job.Status.Finished()) {
			others[key] = o
		}
	}
	return others
}

func (g *graph) addNeeds(key meta.Key) {
	for _, need := range g.Wanted.reachable(key, g.isNewVersion) {
		if g.isChanged(need) && !g.isMerged(need) && (g.isNewVersion(key) || g.Good[need] == nil) {
			g.needs[key] = append(g.needs[key], need)
			g.neededBy[need] = append(g.neededBy[need], key)
		}
	}
}

func (g *graph) addHeirs(key meta.Key) {
	was, is := g.Good[key], g.Wanted[key]
	g.heirs[key] = successors(key, g.Good, g.Wanted)
	if is == nil || !shareStorage(was, was) {
		return
	}
	for _, other := range g.changed {
		isHandedOver := shareStorage(was, g.Wanted[other]) && !shareStorage(is, g.Wanted[other]) && !shareStorage(was, g.Good[other])
		if isHandedOver {
			g.heirs[key] = append(g.heirs[key], other)
			g.givers[other] = append(g.givers[other], key)
		}
	}
}

func (g *graph) isChanged(key meta.Key) bool {
	return g.differs[key] || len(g.changedValuesOf(g.Wanted[key])) > 0
}

func (g *graph) isForwardOnly(key meta.Key) bool {
	svc, ok := g.Wanted[key].(*v1.Service)
	return ok && !g.isUnapplied && svc.Spec.EffectiveUpdate().ForwardOnly
}

// clientsOf returns the changed objects that wait for the completion of a migration.
func (g *graph) clientsOf(migration meta.Key) []meta.Key {
	return slices.DeleteFunc(slices.Clone(g.neededBy[migration]), func(key meta.Key) bool {
		return !slices.Contains(migrationsOf(g.Wanted[key]), migration)
	})
}

// isNewVersion reports whether an object may rely on the failed change. A setting that was changed later does not.
func (g *graph) isNewVersion(key meta.Key) bool {
	was, is := v1.TemplateOf(g.Good[key]), v1.TemplateOf(g.Wanted[key])
	isNewProgram := is != nil && (was == nil || was.Image != is.Image)
	return isNewProgram || g.suspect[key] && g.isChanged(key)
}

// serves reports whether a key is that of a wanted service or Ingress.
func (g *graph) serves(key meta.Key) bool {
	return g.Wanted[key] != nil && (key.Kind == v1.ServiceKind.Name || key.Kind == v1.IngressKind.Name)
}

// reachable returns what an object needs, directly or not. It does not look beyond those for which ends is true.
func (objects Objects) reachable(from meta.Key, ends func(meta.Key) bool) []meta.Key {
	all := []meta.Key{from}
	for i := 0; i < len(all); i++ {
		if i > 0 && ends(all[i]) {
			continue
		}
		for _, need := range NeedsOf(objects[all[i]]) {
			if !slices.Contains(all, need) {
				all = append(all, need)
			}
		}
	}
	return all[1:]
}

// NeedsOf returns what an object, which may be nil, mounts, reads, waits for, routes to or is declared by.
func NeedsOf(o meta.Object) []meta.Key {
	keys := referencesOf(o)
	for _, on := range v1.DependenciesOf(o) {
		keys = append(keys, on.Key())
	}
	if owner := namespaceOwner(o); owner != "" {
		keys = append(keys, serviceKey(owner))
	}
	if r, ok := o.(*v1.CustomResource); ok {
		keys = append(keys, v1.DefinitionKey(r.Key().Unwrap().Kind))
	}
	if ing, ok := o.(*v1.Ingress); ok {
		for _, name := range ing.Spec.Services() {
			keys = append(keys, serviceKey(name))
		}
	}
	return keys
}

func referencesOf(o meta.Object) []meta.Key {
	if o != nil {
		if spec, ok := o.SpecOf().(meta.Referrer); ok {
			return spec.References()
		}
	}
	return nil
}

// migrationsOf returns the jobs and services that have to complete before an object starts.
func migrationsOf(o meta.Object) (keys []meta.Key) {
	for _, on := range v1.DependenciesOf(o) {
		if on.Condition == v1.DependsCompleted || on.Job != "" {
			keys = append(keys, on.Key())
		}
	}
	return keys
}

func namespaceOwner(o meta.Object) string {
	if svc, ok := o.(*v1.Service); ok {
		return svc.Spec.NamespaceOwner()
	}
	return ""
}

func isSource(key meta.Key) bool {
	return key.Kind == v1.SecretKind.Name || key.Kind == v1.ConfigKind.Name
}

func serviceKey(name string) meta.Key { return meta.Key{Kind: v1.ServiceKind.Name, Name: name} }

func secretKey(name string) meta.Key { return meta.Key{Kind: v1.SecretKind.Name, Name: name} }

// AnnotationImported in the stored manifest of a service has the digests that its imported tags had when its bundle arrived.
const AnnotationImported = "images.warren.io/imported"

// isUnchanged is like sameManifest, but allows for an earlier manifest that was stored without AnnotationImported.
func isUnchanged(earlier, later meta.Object) bool {
	isNoted := func(o meta.Object) bool { return o != nil && o.Meta().Annotations[AnnotationImported] != "" }
	if isNoted(later) && !isNoted(earlier) {
		later = later.Clone()
		later.Meta().Annotate(AnnotationImported, "")
	}
	return sameManifest(earlier, later)
}

// sameManifest compares two objects, of which either may be nil.
func sameManifest(a, b meta.Object) bool {
	if a == b || a == nil || b == nil {
		return a == b
	}
	x, errA := meta.Encode(withoutCompression(a))
	y, errB := meta.Encode(withoutCompression(b))
	return errA == nil && errB == nil && bytes.Equal(x, y)
}

// withoutCompression returns an object for comparisons, in which an uploaded archive counts only by its files.
func withoutCompression(o meta.Object) meta.Object {
	s, ok := o.(*v1.Secret)
	if !ok || s.Spec.Data.Values[v1.UploadKey] == nil || len(contentOf(s)) > 1 {
		return o
	}
	plain := *s
	plain.Spec.Data.Values = map[string][]byte{v1.UploadKey: []byte(v1.UploadIdentity(s.Spec.Data.Values[v1.UploadKey]))}
	return &plain
}
