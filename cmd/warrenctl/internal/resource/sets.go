package resource

import (
	"context"
	"errors"
	"path/filepath"
	"slices"
	"strings"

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
		if SetLabel(o) != "" && slices.Contains(keys, o.Key()) {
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
	NoteFindings(p, manifest.CheckSources(ctx, s, changed...))
}

// NoteFindings prints findings that are no reason for alarm.
func NoteFindings(p *ctl.Program, findings []manifest.Finding) {
	for _, f := range findings {
		p.Note("%s", f.Message)
	}
}

// WithApplyHint adds the next step to errors of apply.
func WithApplyHint(err error) error {
	switch {
	case errors.Is(err, manifest.ErrDeleting):
		return ctl.WithHint(err, "warrenctl why with that name, which shows what the deletion waits for")
	case errors.Is(err, manifest.ErrPruneTooMuch), errors.Is(err, manifest.ErrSkipped):
		return ctl.WithHint(err, "warrenctl diff with the same flags; then add --force if that is what you want")
	case errors.Is(err, manifest.ErrPruneBreaks):
		return ctl.WithHint(err, "the same command with --force, if that is what you want")
	case errors.Is(err, manifest.ErrOtherSet):
		return ctl.WithHint(err, "remove it from the files, or add --set with the name of its set")
	}
	return err
}
