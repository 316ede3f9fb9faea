package warrenctl

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/compose"
	"warren.io/warren/runtime/compose/upload"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/store"
)

// someData is the kept data in the status of the node n1. None can be removed while its disk is full.
type someData struct {
	host.VolumeData
	mem store.Store
}

func (d someData) RemoveKept(ctx context.Context, id string) error {
	o, err := d.mem.Get(ctx, meta.Key{Kind: v1.NodeKind.Name, Name: "n1"})
	if err != nil {
		return err
	}
	n := meta.CloneOf(o.(*v1.Node))
	i := slices.IndexFunc(n.Status.Kept, func(k v1.KeptData) bool { return k.ID == id })
	if i < 0 {
		return host.ErrNotFound
	}
	if n.Status.DiskFull != "" {
		return errors.New(n.Status.DiskFull)
	}
	n.Status.Kept = slices.Delete(n.Status.Kept, i, i+1)
	_, err = d.mem.Commit(ctx, store.UpdateOp(n))
	return err
}

// CompareUpload finds that tasks have changed each file whose name says so.
func (someData) CompareUpload(_ context.Context, _ string, q upload.Question) (a upload.Answer, _ error) {
	if len(q.Files) == 0 {
		return upload.Answer{Buckets: []uint32{0}}, nil
	}
	a.Conflicts = slices.DeleteFunc(meta.SortedKeys(q.Files), func(name string) bool { return !strings.HasPrefix(name, "contested") })
	a.Count = len(a.Conflicts)
	if len(q.Files) == 1 { // the directory alone
		a.Removals = 1
	}
	return a, nil
}

// The help has a table of what becomes of each key of a Compose file.
func TestHelpKnowsComposeKeys(t *testing.T) {
	text, _ := Topic("compose")
	words := map[string]bool{}
	for word := range strings.FieldsFuncSeq(text, func(r rune) bool { return !(r == '_' || r >= 'a' && r <= 'z') }) {
		words[word] = true
	}
	keys := compose.Keys()
	if len(keys) < 90 {
		t.Errorf("there are only %d keys: %s", len(keys), keys)
	}
	for _, key := range keys {
		if !words[key] {
			t.Errorf("warrenctl help compose says nothing of %s", key)
		}
	}
}
