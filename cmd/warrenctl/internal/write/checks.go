package write

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/resource"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/policy/projects"
	"warren.io/warren/runtime/store"
)

// validate checks an object as the cluster will.
func validate(o meta.Object) error {
	o = o.Clone()
	o.SetDefaults()
	var wrong meta.Problems
	if o.Validate(&wrong); wrong.Err() != nil {
		return ctl.Usagef("%s: %w", refOf(o), wrong.Err())
	}
	return nil
}

// newMounts returns the mounts that a step adds. What was there before is not this command's business.
func newMounts(step manifest.Step) (added []v1.Mount) {
	from, to := v1.TemplateOf(step.From), v1.TemplateOf(step.To)
	if to == nil {
		return nil
	}
	for _, m := range to.Mounts {
		same := func(o v1.Mount) bool {
			return o.Volume == m.Volume && o.Secret == m.Secret && o.Config == m.Config && o.Key == m.Key
		}
		if from == nil || !slices.ContainsFunc(from.Mounts, same) {
			added = append(added, m)
		}
	}
	return added
}

// newVolumes returns a Volume for each one that steps begin to mount.
func newVolumes(steps []manifest.Step) (volumes []meta.Object) {
	seen := map[string]bool{"": true}
	for _, step := range steps {
		for _, m := range newMounts(step) {
			if !seen[m.Volume] {
				volumes, seen[m.Volume] = append(volumes, meta.New[v1.Volume](m.Volume)), true
			}
		}
	}
	return volumes
}

// missingVolumes returns those of newVolumes that do not exist.
func missingVolumes(ctx context.Context, s *client.Store, steps []manifest.Step) (missing []meta.Object, err error) {
	for _, v := range newVolumes(steps) {
		if _, err := s.Get(ctx, v.Key()); errors.Is(err, store.ErrNotFound) {
			if !isShared(ctx, s, v.Key()) {
				missing = append(missing, v)
			}
		} else if err != nil {
			return nil, err
		}
	}
	return missing, nil
}

// checkSources refuses new mounts of Secrets, Configs and keys that do not exist. Their tasks would wait for ever.
func checkSources(ctx context.Context, s *client.Store, step manifest.Step) error {
	for _, m := range newMounts(step) {
		key, ok := m.Source()
		if !ok || m.Optional {
			continue
		}
		o, err := s.Get(ctx, key)
		if errors.Is(err, store.ErrNotFound) && mayBeHidden(ctx, s, key) {
			continue // the server admits it, or names the grant
		}
		if err != nil {
			return ctl.ObjectError(key, err)
		}
		if keys := KeysIn(o); m.Key != "" && !slices.Contains(keys, m.Key) {
			return ctl.WithHint(fmt.Errorf("%s has no key %s; its keys: %s", refOf(o), m.Key, strings.Join(keys, ", ")),
				"--%s source=%s,key=KEY", strings.ToLower(key.Kind), key.Name)
		}
	}
	return nil
}

// isShared reports whether the caller is limited to projects, and has a grant for an object outside them.
func isShared(ctx context.Context, s *client.Store, key meta.Key) bool {
	if !resource.IsLimited(ctx, s) {
		return false
	}
	settings, _, _ := s.Only(v1.ProjectKind.Name).List(ctx) // without them, the server's refusal says what is wrong
	return projects.IsShared(settings, key)
}

// mayBeHidden reports whether an object that the caller does not find may exist outside the caller's projects.
func mayBeHidden(ctx context.Context, s *client.Store, key meta.Key) bool {
	own, _ := s.Membership.Projects(ctx)
	hasOwnName := slices.ContainsFunc(own, func(project string) bool { return strings.HasPrefix(key.Name, project+"-") })
	return len(own) > 0 && (!hasOwnName || isShared(ctx, s, key))
}

// KeysIn returns the keys of a Secret or Config, sorted.
func KeysIn(o meta.Object) []string {
	if secret, ok := o.(*v1.Secret); ok {
		return ctl.Collect(secret.Spec.Keys, func(k v1.DataKey) string { return k.Name })
	}
	values, _ := v1.ValuesOf(o) // fails only for Secrets
	return meta.SortedKeys(values)
}

// warnManaged warns about changes that the source of an object will undo.
func warnManaged(p *ctl.Program, ctx context.Context, s store.Store, steps []manifest.Step) {
	var changed []meta.Object
	for _, step := range steps {
		if step.From == nil || step.Action == manifest.Unchanged || manifest.OutlastsSource(step.From, step.To) {
			continue
		}
		set := resource.SetLabel(step.From)
		if set != "" && changesOnlyNodeSettings(step) {
			if !resource.IsOverridden(resource.Overrides(ctx, s), step.From) {
				p.Note("%s comes from set %s, which will revert this change if its file has nodeSettings; "+
					"to prevent that: warrenctl gitops suspend --object %[1]s", refOf(step.From), set)
			}
			continue
		}
		changed = append(changed, step.From)
	}
	resource.WarnManaged(p, ctx, s, changed)
}

func changesOnlyNodeSettings(step manifest.Step) bool {
	to, ok := step.To.(*v1.Cluster)
	if !ok {
		return false
	}
	rest := meta.CloneOf(to)
	rest.Spec.NodeSettings = step.From.(*v1.Cluster).Spec.NodeSettings
	return resource.Unchanged(step.From, rest)
}
