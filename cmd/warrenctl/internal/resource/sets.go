package resource

import (
	"context"
	"errors"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/store"
)

// SetLabel returns the name of the set that an object was applied with, or "".
func SetLabel(o meta.Object) string { return o.Meta().Labels[manifest.SetLabel] }

// SetName returns the name of the applied file or directory, without its extension.
func SetName(files []string) (string, error) {
	if len(files) != 1 || files[0] == "-" {
		return "", ctl.WithHint(ctl.Usagef("the set needs a name, since it cannot be derived from a single file or directory"), "--set NAME")
	}
	path, err := filepath.Abs(files[0])
	if err != nil {
		return "", err
	}
	name := strings.ToLower(strings.TrimSuffix(filepath.Base(path), filepath.Ext(path)))
	if why := meta.CheckName(name); why != "" {
		return "", ctl.WithHint(ctl.Usagef("the set needs a name: %s", why), "--set NAME")
	}
	return name, nil
}

// managed returns those of some objects that belong to a set. It makes one request if the cluster has no source.
func managed(ctx context.Context, s *client.Store, keys []meta.Key) (out []meta.Object) {
	if sources, _, err := s.Only(v1.GitSourceKind.Name, v1.SetKind.Name).List(ctx); err != nil || len(sources) == 0 {
		return nil
	}
	all, _, _ := s.Only(ctl.Collect(KindsOf(keys), NameOfKind)...).List(ctx) // no warning without read permission
	for _, o := range all {
		if SetLabel(o) != "" && o.Key().Kind != v1.TaskKind.Name && slices.Contains(keys, o.Key()) {
			out = append(out, o)
		}
	}
	return out
}

// Overrides returns the overrides of the cluster, or none if it cannot be read.
func Overrides(ctx context.Context, s store.Store) []v1.Override {
	o, _ := s.Get(ctx, meta.Key{Kind: v1.ClusterKind.Name, Name: v1.ClusterName})
	cluster, _ := o.(*v1.Cluster)
	return v1.Overrides(cluster)
}

// IsOverridden reports whether the source of an object leaves it alone.
func IsOverridden(all []v1.Override, o meta.Object) bool {
	return slices.Contains(all, v1.Override{Set: SetLabel(o), Object: o.Key()})
}

// WarnManaged warns that a repository, a bundle or the kiosk directory will revert a manual change, and names the way out.
func WarnManaged(p *ctl.Program, ctx context.Context, s store.Store, changed []meta.Object) {
	overrides := sync.OnceValue(func() []v1.Override { return Overrides(ctx, s) })
	bySet := map[string][]meta.Object{}
	for _, o := range changed {
		if set := SetLabel(o); set != "" && !IsOverridden(overrides(), o) {
			bySet[set] = append(bySet[set], o)
		}
	}
	for _, set := range meta.SortedKeys(bySet) {
		if origin := describeOrigin(ctx, s, set); origin != "" {
			key := bySet[set][0].Key()
			p.Note("%s comes from %s; change it there, or have an admin override it: %s",
				ctl.RefName(key.Kind, key.Name), origin, overrideCommand(ctx, s, bySet[set]))
		}
	}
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
func overrideCommand(ctx context.Context, s store.Store, objects []meta.Object) string {
	const shown = 5
	command := "warrenctl gitops suspend"
	for _, o := range objects[:min(len(objects), shown)] {
		command += " --object " + ctl.RefName(o.Key().Kind, o.Key().Name)
	}
	if len(objects) > shown {
		command += " --object ..."
	}
	if now, err := s.Get(ctx, objects[0].Key()); err != nil || !now.Meta().Deleted.IsZero() {
		command += " --set " + SetLabel(objects[0])
	}
	return command
}

// WithApplyHint adds the next step to errors of apply.
func WithApplyHint(err error) error {
	switch {
	case errors.Is(err, manifest.ErrDeleting):
		return ctl.WithHint(err, "the same command again in a moment")
	case errors.Is(err, manifest.ErrPruneTooMuch), errors.Is(err, manifest.ErrSkipped):
		return ctl.WithHint(err, "warrenctl diff with the same flags; then add --force if that is what you want")
	case errors.Is(err, manifest.ErrOtherSet):
		return ctl.WithHint(err, "remove it from the files, or add --set with the name of its set")
	}
	return err
}
