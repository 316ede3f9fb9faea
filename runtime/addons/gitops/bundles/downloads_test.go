package bundles

import (
	"context"
	"strings"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/addons/gitops/sets"
	"warren.io/warren/runtime/store"
)

// TestBundleThatWaits has a bundle follow a refused one, and changes the keys during its download.
func TestBundleThatWaits(t *testing.T) {
	for name, isRevoked := range map[string]bool{"key is revoked": true, "key is renamed": false} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			x := newSite(t)
			commit := func(op store.Op) {
				t.Helper()
				if _, err := x.mem.Commit(ctx, op); err != nil {
					t.Fatal(err)
				}
			}
			if _, err := x.bring(1, nil, serviceText("web", "web:1")); err != nil {
				t.Fatal(err)
			}
			if _, err := x.bring(2, nil, serviceText("web", "")); err == nil {
				t.Fatal("a service without an image is accepted")
			}
			node := meta.New[v1.Node]("till")
			node.Status.State, node.Status.Version = v1.NodeReady, meta.Release
			commit(store.CreateOp(node))
			result := make(chan error, 1)
			go func() {
				_, err := x.bring(3, nil, serviceText("web", "web:3"))
				result <- err
			}()

			source := meta.New[v1.Bundle]("site")
			err := sets.Until(ctx, x.mem, source.Key(), func(o meta.Object) bool {
				source = o.Clone().(*v1.Bundle)
				return strings.Contains(source.Status.Conditions.Find(v1.ConditionApplied).Message, "0 %; waits for node till")
			})
			if err != nil {
				t.Fatalf("%v: %+v", err, source.Status.Conditions)
			}
			source.Spec.Verify[0] += "@example.org"
			if isRevoked {
				source.Spec.Verify = nil
			}
			commit(store.Op{Verb: store.Put, Key: source.Key(), Object: source, Guard: store.Any})
			commit(store.Op{Verb: store.Delete, Key: node.Key(), Guard: store.Any})
			if err := <-result; isRevoked != (err != nil) || isRevoked && !strings.Contains(err.Error(), "no longer trusted") {
				t.Errorf("the result is %v", err)
			}
		})
	}
}
