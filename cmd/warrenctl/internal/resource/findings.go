package resource

import (
	"context"
	"slices"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/store"
)

// byKind is a connection that downloads only the kinds that store.ListRaw asks for.
type byKind struct{ *client.Store }

// ListRaw implements store.RawLister.
func (s byKind) ListRaw(ctx context.Context, kinds ...string) ([]store.RawObject, store.Revision, error) {
	return store.ListRaw(ctx, s.Only(kinds...))
}

// Check returns the findings about changes that come from no file. It has to be called before their commit.
func Check(ctx context.Context, s store.Store, steps []manifest.Step) []manifest.Finding {
	if conn, ok := s.(*client.Store); ok {
		s = byKind{conn}
	}
	steps = slices.Clone(steps)
	for i, step := range steps {
		if _, isSecret := step.To.(*v1.Secret); isSecret && step.From != nil {
			steps[i].To, _ = store.Preview(ctx, s, step.To) // only the cluster knows which keys change
		}
	}
	return manifest.Check(manifest.Plan{Steps: steps}, manifest.Options{}, manifest.StateOf(ctx, s))
}

// CheckDeletion is like Check for objects that are about to be deleted.
func CheckDeletion(ctx context.Context, s *client.Store, keys []meta.Key) []manifest.Finding {
	findings := manifest.CheckDeletion(keys, manifest.StateOf(ctx, byKind{s}))
	if slices.ContainsFunc(keys, isService) {
		findings = append(findings, manifest.IgnoredLocks(keys, TasksIfReadable(ctx, s))...)
	}
	return findings
}

// Warn prints findings.
func Warn(p *ctl.Program, findings []manifest.Finding) {
	for _, f := range findings {
		p.Note("warning: %s", f.Message)
	}
}
