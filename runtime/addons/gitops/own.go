package gitops

import (
	"context"
	"fmt"
	"maps"
	"reflect"
	"slices"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/addons/gitops/git"
	"warren.io/warren/runtime/manifest"
)

// checkOwnSource is the last check before the objects of a commit are submitted. It rejects them if a file could not be fetched, or if
// they change their own GitSource or its credentials to something that does not work: no later commit could repair that.
func (r *Repositories) checkOwnSource(ctx context.Context, c *localCopy, s *v1.GitSource, commit git.Commit, objects []meta.Object) error {
	if err := commit.Files.Err(); err != nil {
		return err
	}
	overridden, err := r.Sets.Overridden(ctx, v1.GitSetPrefix+s.Metadata.Name)
	if err != nil {
		return err
	}
	// The commit will not change these, so a login that it has outdated is no reason to refuse it.
	objects = slices.DeleteFunc(slices.Clone(objects), func(o meta.Object) bool { return slices.Contains(overridden, o.Key()) })
	to := s
	if o, ok := findObject(objects, s.Key()).(*v1.GitSource); ok {
		to = o
	}
	if err := r.try(ctx, c, s, to, commit, objects); err != nil {
		return fmt.Errorf("gitsource %s: %v", s.Metadata.Name, err) // what the server does is no fault of the store
	}
	return nil
}

// try fetches as a source would after the objects of its commit have changed it from s to another.
func (r *Repositories) try(ctx context.Context, c *localCopy, s, to *v1.GitSource, commit git.Commit, objects []meta.Object) error {
	ctx, err := r.checkLimit(ctx, s, to.Spec)
	if err != nil {
		return err
	}
	if err := r.checkSubstitutes(ctx, s, to, objects); err != nil {
		return fmt.Errorf("spec.substitute: %w", err)
	}
	was, err := r.origin(ctx, s, nil)
	if err != nil {
		return err
	}
	from, err := r.origin(ctx, to, objects)
	if err != nil {
		return err
	}
	if !reflect.DeepEqual(from, was) {
		ctx, cancel := context.WithTimeout(ctx, fetchLimit)
		defer cancel()
		from.Trial = true
		if commit, err = c.cache.Fetch(ctx, from); err != nil {
			if commit.Hash != "" {
				err = fmt.Errorf("commit %s %w", v1.ShortCommit(commit.Hash), err)
			}
			return fmt.Errorf("with the settings and credentials of this commit no later commit could be fetched: %w", err)
		}
		defer commit.Files.Close()
	}
	if err := commit.CheckDir(to.Spec.Path); err != nil {
		return fmt.Errorf("spec.path: %w", err)
	}
	return nil
}

// checkSubstitutes returns an error if a Config with values would be missing afterwards. No commit is read without it.
func (r *Repositories) checkSubstitutes(ctx context.Context, s, to *v1.GitSource, objects []meta.Object) error {
	for _, name := range to.Spec.Substitute {
		key := meta.Key{Kind: v1.ConfigKind.Name, Name: name}
		if findObject(objects, key) != nil {
			continue
		}
		o, err := r.Sets.Store.Get(ctx, key)
		if err != nil {
			return fmt.Errorf("config %s: %w", name, err)
		}
		set := v1.GitSetPrefix + s.Metadata.Name
		overridden, err := r.Sets.Overridden(ctx, set)
		if err != nil {
			return err
		}
		if s.Spec.Prune && o.Meta().Labels[manifest.SetLabel] == set && !slices.Contains(overridden, key) {
			return fmt.Errorf("config %s: this commit would delete it", name)
		}
	}
	return nil
}

func findObject(objects []meta.Object, key meta.Key) meta.Object {
	if i := slices.IndexFunc(objects, func(o meta.Object) bool { return o.Key() == key }); i >= 0 {
		return objects[i]
	}
	return nil
}

// secretAfter returns the values that a Secret will have after some objects are applied.
func (r *Repositories) secretAfter(ctx context.Context, name string, objects []meta.Object) (v1.Values, error) {
	stored, err := valuesOf(ctx, r.Sets.Store, v1.SecretKind.Name, name)
	secret, ok := findObject(objects, meta.Key{Kind: v1.SecretKind.Name, Name: name}).(*v1.Secret)
	if !ok {
		return stored, err
	}
	values := v1.Values{}
	for _, key := range secret.Spec.Keys { // a key without a new value keeps its value
		values[key.Name] = stored[key.Name]
	}
	maps.Copy(values, secret.Spec.Data.Values)
	for key, text := range secret.Spec.StringData.Values {
		values[key] = []byte(text)
	}
	return values, nil
}
