package manifest

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/store"
)

// CheckSources warns, once for each set, that a repository, a bundle or the kiosk directory will revert manual changes
// to some objects, and names the way out. It is not part of Check, whose findings the sources get, too.
func CheckSources(ctx context.Context, s store.Store, changed ...meta.Object) (findings []Finding) {
	cluster := sync.OnceValue(func() *v1.Cluster {
		o, _ := s.Get(ctx, meta.Key{Kind: v1.ClusterKind.Name, Name: v1.ClusterName}) // unreadable overrides count as none
		c, _ := o.(*v1.Cluster)
		return c
	})
	bySet := map[string][]meta.Key{}
	for _, o := range changed {
		set, key := o.Meta().Labels[SetLabel], o.Key()
		if set != "" && key.Kind != v1.TaskKind.Name && !slices.Contains(v1.OverriddenIn(cluster(), set), key) {
			bySet[set] = append(bySet[set], key)
		}
	}
	for _, set := range meta.SortedKeys(bySet) {
		origin, keys := describeOrigin(ctx, s, set), bySet[set]
		if origin == "" {
			continue
		}
		f := Finding{Reason: RevertedBySource, Message: fmt.Sprintf(
			"%s comes from %s; change it there, or have an admin override it: %s",
			argumentFor(keys[0]), origin, overrideCommand(ctx, s, set, keys))}
		if len(keys) == 1 {
			f.Object = keys[0].Unwrap()
		}
		findings = append(findings, f)
	}
	return findings
}

// CheckSources is like the function of that name, for a plan that a user applies as a set, which may be "".
func (p Plan) CheckSources(ctx context.Context, s store.Store, set string) []Finding {
	if set == v1.KioskSet { // the manual advises that for a large removal
		return nil
	}
	var changed []meta.Object
	for _, step := range p.Steps {
		if step.Action == Configured && !OutlastsSource(step.From, step.To) {
			changed = append(changed, step.To)
		}
	}
	return CheckSources(ctx, s, changed...)
}

// OutlastsSource reports whether a change concerns only settings that a source leaves to a volume. next is nil
// for a deletion.
func OutlastsSource(was, next meta.Object) bool {
	from, isVolume := was.(*v1.Volume)
	if !isVolume || next == nil {
		return false
	}
	file, stated := meta.CloneOf(from), strings.Fields(from.Metadata.Annotations[annotationStated])
	for field, every := range map[string]*meta.Duration{
		"backup": &file.Spec.Backup.Every, "snapshots": &file.Spec.Snapshots.Every, "standby": &file.Spec.Standby.Every,
	} {
		if !slices.Contains(stated, field) {
			*every = 0
		}
	}
	o := Options{Projects: strings.Fields(from.Metadata.Annotations[AnnotationProject])}
	applied := o.keepVolumeSettings([]meta.Object{file}, map[meta.Key]meta.Object{next.Key(): next})
	return len(Changes(next, applied[0])) == 0
}

// describeOrigin says which source reverts changes to the objects of a set, or returns "" if none does.
func describeOrigin(ctx context.Context, s store.Store, set string) string {
	if name, ok := strings.CutPrefix(set, v1.GitSetPrefix); ok {
		from, _ := s.Get(ctx, meta.Key{Kind: v1.GitSourceKind.Name, Name: name})
		if source, ok := from.(*v1.GitSource); ok && !v1.IsSuspended(source) {
			return "the repository of gitsource " + name + ", which will revert this change"
		}
	} else if name, ok := strings.CutPrefix(set, v1.BundleSetPrefix); ok {
		return "bundle " + name + "; the next one will revert this change"
	} else if set == v1.KioskSet {
		return "the directory of warren run --manifests, which will revert this change when it is applied again, as at a restart"
	}
	return ""
}

// overrideCommand returns the command that overrides some objects of one set.
func overrideCommand(ctx context.Context, s store.Store, set string, keys []meta.Key) string {
	const shown = 5
	command := "warrenctl gitops suspend"
	for _, key := range keys[:min(len(keys), shown)] {
		command += " --object " + argumentFor(key)
	}
	if len(keys) > shown {
		command += " --object ..."
	}
	if now, err := s.Get(ctx, keys[0]); err != nil || !now.Meta().Deleted.IsZero() {
		command += " --set " + set
	}
	return command
}

// argumentFor names an object as a command line does.
func argumentFor(key meta.Key) string {
	key = key.Unwrap()
	return strings.ToLower(key.Kind) + "/" + key.Name
}
