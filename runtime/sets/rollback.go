package sets

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/sets"
	"warren.io/warren/runtime/internal/kinds"
	"warren.io/warren/runtime/manifest"
)

// revision is a version of a set with its objects.
type revision struct {
	version v1.SetVersion
	objects []meta.Object
	kept    []string // what it has from a revision that has failed
	// leftOut and undone are as in sets.Commit.
	leftOut, undone []string
}

// withKept returns the target of a rollback with the objects of the failed revision that have to stay. That is stored
// as manifests of their own, so that neither the correction of drift nor a later rollback takes these objects back.
func (s Store) withKept(ctx context.Context, j sets.Job, target revision) (revision, error) {
	set, _, err := s.current(ctx, j)
	if err != nil || set.Status.Applied.Content == "" {
		return target, err
	}
	failed, err := s.objects(ctx, set.Status.Applied)
	if err != nil {
		return target, err
	}
	stays, err := s.lifelines(ctx, j.Keep, byKey(target.objects))
	if err != nil {
		return target, err
	}
	ingresses, _, err := list[v1.Ingress](ctx, s.Store)
	if err != nil {
		return target, err
	}
	merged := merge(target, failed, j.Keep, stays, ingresses...)
	merged.undone = undoneCredentials(failed, merged.objects)
	if len(merged.kept) == 0 {
		target.undone = merged.undone
		return target, nil
	}
	return s.writeMixture(ctx, set, merged)
}

// writeMixture stores the manifests of a revision that was made of two others.
func (s Store) writeMixture(ctx context.Context, set *v1.Set, merged revision) (revision, error) {
	c, err := encode(merged.objects)
	if err != nil {
		return merged, err
	}
	// Parts with a number above the wanted one are not collected before the set names them.
	parts := v1.SetVersion{Number: set.Spec.Wanted.Number + 1, Name: fmt.Sprintln("rollback", set.Status.Commits, slices.Concat(merged.kept, merged.leftOut))}
	err = s.write(ctx, set, &parts, c)
	merged.version.Content, merged.version.Parts, merged.version.Objects = parts.Content, parts.Parts, parts.Objects
	return merged, err
}

// lifelines returns the objects by which a site is managed and reports failures, and the credentials that Warren itself
// uses. Their earlier versions may have been revoked or have expired, and no later commit could repair that.
func (s Store) lifelines(
	ctx context.Context, keep *sets.Keep, earlier map[meta.Key]meta.Object,
) (map[meta.Key]bool, error) {
	var names []string
	for _, k := range v1.Kinds {
		if r := kinds.Of(k.Name).Rollback; r != kinds.Reverted && r != kinds.NotInSets {
			names = append(names, k.Name)
		}
	}
	objects, err := manifest.ListKinds(ctx, s.Store, names...)
	suspect := suspects(byKey(objects), earlier, keep.Faulty)
	stays := map[meta.Key]bool{}
	for _, o := range objects {
		var keys []meta.Key
		switch o := o.(type) {
		case *v1.Service, *v1.CronJob, *v1.Job:
			keys = []meta.Key{secretKey(v1.TemplateOf(o).ImageCredentials)}
		case *v1.Volume:
			keys = []meta.Key{secretKey(o.Spec.Credentials), secretKey(o.Spec.Backup.Passphrase.Secret)}
			keys = slices.DeleteFunc(keys, func(key meta.Key) bool { return suspect[key] })
		case *v1.Ingress:
			if !slices.Contains(keep.Faulty, o.Key()) {
				keys = referencesOf(o)
			}
			for _, name := range o.Spec.PasswordSecrets() {
				keys = append(keys, secretKey(name))
			}
		default:
			keys = append(referencesOf(o), o.Key())
		}
		for _, key := range keys {
			stays[key] = true
		}
	}
	return stays, err
}

// suspects returns the objects whose present versions may be the fault, or may not suit the earlier revision: what the
// faulty ones use, and the logins of their volumes and of volumes that return to another server.
func suspects(present, earlier map[meta.Key]meta.Object, faulty []meta.Key) map[meta.Key]bool {
	suspect := map[meta.Key]bool{}
	for _, key := range faulty {
		suspect[key] = true
		if o := present[key]; o != nil {
			for _, used := range referencesOf(o) {
				suspect[used] = true
			}
		}
	}
	for key, o := range present {
		v, ok := o.(*v1.Volume)
		if !ok {
			continue
		}
		was, existed := earlier[key].(*v1.Volume)
		moved := existed && v1.ServerOf(was.Spec.Driver, was.Spec.Source) != v1.ServerOf(v.Spec.Driver, v.Spec.Source)
		if moved || suspect[key] {
			suspect[secretKey(v.Spec.Credentials)] = true
		}
	}
	return suspect
}

func secretKey(name string) meta.Key { return meta.Key{Kind: v1.SecretKind.Name, Name: name} }

func referencesOf(o meta.Object) []meta.Key {
	if spec, ok := o.SpecOf().(meta.Referrer); ok {
		return spec.References()
	}
	return nil
}

func byKey(objects []meta.Object) map[meta.Key]meta.Object {
	index := map[meta.Key]meta.Object{}
	for _, o := range objects {
		index[o.Key()] = o
	}
	return index
}

// merge replaces the objects of a revision that stay, and those that kept services need, by their failed versions.
// So it does with the Ingresses that protect routes, for which it needs those present in the cluster.
func merge(
	target revision, failed []meta.Object, keep *sets.Keep, stays map[meta.Key]bool, present ...*v1.Ingress,
) revision {
	earlier, later := byKey(target.objects), byKey(failed)
	keep = withoutTakers(keep, earlier, later)
	addNeeds(stays, keep, earlier, later)
	protects := keepProtection(stays, earlier, later, present)
	otherName := findRenames(earlier, later)
	merged := revision{version: target.version}
	for _, o := range failed {
		if !stays[o.Key()] {
			continue
		}
		merged.objects = append(merged.objects, o)
		if !isUnchanged(earlier[o.Key()], o) {
			merged.kept = append(merged.kept, refOf(o.Key()))
		}
	}
	for _, o := range target.objects {
		removed := later[o.Key()] == nil
		renamed := removed && stays[otherName[o.Key()]]
		superseded := removed && o.Key().Kind == v1.IngressKind.Name && stays[o.Key()]
		revoked := removed && kinds.Of(o.Key().Kind).Rollback == kinds.NeverRestored
		switch {
		case renamed, superseded, revoked:
			merged.kept = append(merged.kept, refOf(o.Key()))
		case removed, !stays[o.Key()]:
			merged.objects = append(merged.objects, o)
		}
	}
	if (protects || len(keep.Services) > 0) && len(merged.kept) > 0 {
		for i, o := range merged.objects {
			if _, isService := o.(*v1.Service); isService && o == earlier[o.Key()] {
				merged.objects[i] = o.Clone() // the target is applied as it is if nothing remains to be kept
			}
		}
		reconnect(merged.objects, earlier, later, otherName)
		isBack := map[string]bool{} // a redirected reference may have been the only change
		for _, o := range failed {
			isBack[refOf(o.Key())] = isUnchanged(earlier[o.Key()], o)
		}
		merged.kept = slices.DeleteFunc(merged.kept, func(ref string) bool { return isBack[ref] })
	}
	return merged
}

// addNeeds adds the kept services to stays, with the objects that they use and the Ingresses that route only to them.
func addNeeds(stays map[meta.Key]bool, keep *sets.Keep, earlier, later map[meta.Key]meta.Object) {
	suspect := map[meta.Key]bool{}
	for _, key := range keep.Faulty {
		suspect[key] = true
		if o := later[key]; o != nil {
			for _, used := range referencesOf(o) {
				suspect[used] = used.Kind != v1.VolumeKind.Name && earlier[used] != nil
			}
		}
	}
	var add func(meta.Key)
	add = func(key meta.Key) {
		if o := later[key]; o != nil {
			stays[key] = true
			for _, used := range referencesOf(o) {
				if !suspect[used] {
					add(used)
				}
			}
		}
	}
	service := func(name string) meta.Key { return meta.Key{Kind: v1.ServiceKind.Name, Name: name} }
	for _, name := range keep.Services {
		add(service(name))
	}
	goesBack := func(name string) bool {
		return !stays[service(name)] && !isUnchanged(earlier[service(name)], later[service(name)])
	}
	for key, o := range later {
		ing, ok := o.(*v1.Ingress)
		if ok && len(keep.Services) > 0 && !suspect[key] && !slices.ContainsFunc(ing.Spec.Services(), goesBack) {
			add(key)
		}
	}
}

// sameManifest compares two objects, of which either may be nil.
func sameManifest(a, b meta.Object) bool {
	if a == nil || b == nil {
		return a == b
	}
	x, errA := meta.Encode(a)
	y, errB := meta.Encode(b)
	return errA == nil && errB == nil && bytes.Equal(x, y)
}

func refOf(key meta.Key) string { return strings.ToLower(key.Kind) + "/" + key.Name }
