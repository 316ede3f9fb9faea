package repository

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"warren.io/warren/runtime/addons/backups/target"
	"warren.io/warren/runtime/addons/backups/target/targettest"
	"warren.io/warren/runtime/host/volumes/blocks"
)

// pair is two volumes that belong together.
type pair struct {
	t       *testing.T
	to      target.Target
	writers []*Writer
	content []string
}

func newPair(t *testing.T) *pair {
	return &pair{t: t, to: &targettest.Memory{}, content: []string{"rows", "log"}, writers: []*Writer{
		NewWriter(clusterKey.For(Volume, "data"), t.TempDir()), NewWriter(clusterKey.For(Volume, "wal"), t.TempDir())}}
}

// refusesManifests is a target on which a backup fails at its very end.
type refusesManifests struct{ target.Target }

func (r refusesManifests) Put(ctx context.Context, name string, data []byte) error {
	if strings.HasSuffix(name, manifestSuffix) {
		return target.ErrDenied
	}
	return r.Target.Put(ctx, name, data)
}

func (p *pair) backUp(walTo target.Target) ([]Result, error) {
	members := []Member{{Writer: p.writers[0], Target: p.to}, {Writer: p.writers[1], Target: walTo}}
	return BackupTogether(p.t.Context(), members, func(ctx context.Context, o []blocks.Options) (all []blocks.Result, _ error) {
		for i, text := range p.content {
			all = append(all, must(Streams(stream("file", []byte(text)))(ctx, o[i])))
		}
		return all, nil
	})
}

func TestSetChangesWithAnyMember(t *testing.T) {
	p := newPair(t)
	first := must(p.backUp(p.to))
	if first[0].Set == "" || first[0].Set != first[1].Set || !slices.Equal(first[0].With, []string{"wal"}) {
		t.Fatalf("the first backups are no set: %+v", first)
	}
	if idle := must(p.backUp(p.to)); !idle[0].Unchanged || !idle[1].Unchanged {
		t.Errorf("idle volumes got backups: %+v", idle)
	}
	p.content[1] = "more log"
	next := must(p.backUp(p.to))
	if next[0].Unchanged || next[0].Set == first[0].Set || next[0].Set != next[1].Set {
		t.Errorf("the volume that has not changed is not in the new set: %+v", next)
	}
}

func TestPruningFromOutsideKeepsAWholeSet(t *testing.T) {
	p := newPair(t)
	must(p.backUp(p.to))
	p.content[0] = "more rows"
	whole := must(p.backUp(p.to))[0].Set
	p.content[0] = "still more rows"
	if _, err := p.backUp(refusesManifests{p.to}); err == nil {
		t.Fatal("half a set is no error")
	}
	repo := OpenWithKeys(p.to, clusterKey)
	pruned := must(repo.Prune(t.Context(), must(repo.List(t.Context(), Series{})).Backups, PruneOptions{Now: time.Now().Add(time.Hour)}))
	left := slices.DeleteFunc(must(repo.List(t.Context(), Series{})).Backups, func(b Backup) bool { return b.Set != whole })
	if len(pruned) != 2 || len(left) != 2 {
		t.Errorf("pruned %d backups, and left %d of the newest whole set; want 2 and 2", len(pruned), len(left))
	}
}
