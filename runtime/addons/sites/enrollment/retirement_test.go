package enrollment

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/addons/sites/fleet"
	"warren.io/warren/runtime/cluster/membership"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/memstore"
	"warren.io/warren/runtime/store/records"
)

// condemnedBox returns a node that has its order, and its next key. failures are the results of its first wipes.
func condemnedBox(t *testing.T, failures ...error) (r *Retiree, key string) {
	t.Helper()
	b, _ := newBox(t, fleet.NewSecret())
	must(t, membership.Identity{Name: "shop", Cluster: "c"}.Save(b.DataDir))
	first := &Retiree{Box: b}
	key, err := first.NextKey()
	must(t, errors.Join(err, first.Condemn(t.Context(), "127.0.0.1:2", "")))
	return &Retiree{Box: b, Wipe: func(context.Context, ...string) (err error) { // as in the next process
		files, _ := filepath.Glob(filepath.Join(b.DataDir, "node*.json"))
		for _, file := range files {
			must(t, os.Remove(file))
		}
		if len(failures) > 0 {
			err, failures = failures[0], failures[1:]
		}
		return err
	}}, key
}

func TestStartsRepeatAWipeUntilItIsDone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, key := condemnedBox(t, errors.New("power cut"))
		for range 2 {
			if err := r.Resume(t.Context()); !errors.Is(err, membership.ErrRestart) {
				t.Fatalf("a start goes on with half a node: %v", err)
			}
		}
		must(t, errors.Join(r.Resume(t.Context()), r.Box.load()))
		if got := r.Box.keys.fullCode; got != key {
			t.Errorf("the box waits with key %s, want %s", got, key)
		}
		if got := r.Box.dialOrder()[0]; got != "127.0.0.1:2" {
			t.Errorf("the box dials %s first, and not the address to which the relay has moved", got)
		}
		r.Box.Token = ""
		if err := r.Resume(t.Context()); err == nil || !strings.Contains(err.Error(), "no enrollment token") {
			t.Errorf("a retired box without a token would found a cluster: %v", err)
		}
		must(t, membership.Identity{Name: "shop", Cluster: "c"}.Save(r.Box.DataDir))
		must(t, r.Resume(t.Context())) // the next node is not wiped
	})
}

func TestOrderSparesARecoveredNode(t *testing.T) {
	r, _ := condemnedBox(t)
	must(t, membership.Identity{Name: "shop", Cluster: "c", Epoch: 7}.Save(r.Box.DataDir))
	must(t, errors.Join(r.Resume(t.Context()), membership.CheckNode(r.Box.DataDir)))
}

func TestUnappliedFilesEndWithTheirLastObject(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := memstore.New()
		create := func(o meta.Object) {
			_, err := s.Commit(t.Context(), store.CreateOp(o))
			must(t, err)
		}
		isReported := func() bool {
			synctest.Wait()
			o, err := s.Get(t.Context(), clusterKey)
			must(t, err)
			_, exists := records.UnappliedOf(o.(*v1.Cluster))
			return exists
		}
		create(meta.New[v1.Cluster](v1.ClusterName))
		defer background(t.Context(), func(ctx context.Context) { FollowUnapplied(ctx, s) })()
		files := "kind: Config\nmetadata: {name: site}\n---\nkind: GitSource\nmetadata: {name: shop}\nspec: {newField: 1}\n"
		recordUnapplied(t.Context(), s, []byte(files), errors.New("unknown field"))
		create(meta.New[v1.Config]("site"))
		if !isReported() {
			t.Error("the report has ended while an object is missing")
		}
		create(meta.New[v1.GitSource]("shop"))
		if isReported() {
			t.Error("the report outlasts its cause")
		}
	})
}
