package rollout

import (
	"context"
	"slices"

	"warren.io/warren/apis/meta"
	"warren.io/warren/apis/rpc"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/explain/why"
)

// printLastLines prints the end of the log of each failed revision on stderr, since scripts parse the table. The history
// is valid without them, so what is missing is only noted.
func printLastLines(ctx context.Context, p *ctl.Program, s *client.Store, svc *v1.Service, revisions []*v1.Revision) {
	failed := failedTemplates(ctx, s, svc)
	var gaps []string
	for _, r := range revisions {
		if r.Status.Failure == "" && !failed[r.Spec.Hash] {
			continue
		}
		last, err := s.Host.LastLines(ctx, &rpc.LogQuery{Of: rpc.ToKey(svc.Key()), Revision: r.Spec.Hash})
		if err != nil {
			p.Note("cannot read the last lines of revision %d: %v", r.Spec.Number, err)
			return
		}
		gaps = append(gaps, last.Gaps...)
		if last.Log == nil {
			continue
		}
		p.Note("the last lines of revision %d, on node %s:", r.Spec.Number, last.Log.Node)
		for _, line := range why.FoldLines(last.Lines) {
			p.Note("  %s | %s", last.Log.Name, line)
		}
	}
	slices.Sort(gaps)
	for _, gap := range slices.Compact(gaps) {
		p.Note("%s", gap)
	}
}

// failedTemplates returns the templates of a service that have failed its current update, or a revision of its source.
func failedTemplates(ctx context.Context, s *client.Store, svc *v1.Service) map[string]bool {
	failed := map[string]bool{}
	if r := svc.Status.Rollout; r != nil {
		failed[r.Template] = r.Failed || r.Phase == v1.RolledBack
	}
	name := svc.Metadata.Labels[v1.SetLabel]
	if name == "" {
		return failed
	}
	if set, err := s.Get(ctx, meta.Key{Kind: v1.SetKind.Name, Name: name}); err == nil {
		for _, f := range set.(*v1.Set).Status.Failed {
			if f.Cause == svc.Key() {
				failed[f.Template] = true
			}
		}
	}
	return failed
}
