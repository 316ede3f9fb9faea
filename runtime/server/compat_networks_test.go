package server

import (
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/memstore"
)

func TestOlderClientKeepsNetworks(t *testing.T) {
	const chosen = "10.80.0.0/16"
	for release, want := range map[string]string{"0.2": chosen, "0.2.1": chosen, meta.Release: v1.DefaultTaskNetwork} {
		stored, written := meta.New[v1.Cluster](v1.ClusterName), meta.New[v1.Cluster](v1.ClusterName)
		stored.Spec.TaskNetwork = chosen
		written.SetDefaults()
		st := store.Admit(memstore.New(stored), v1.Kinds, time.Now)
		op := store.Op{Verb: store.Put, Key: written.Key(), Object: written, Guard: store.Any}
		if _, err := commitAs(t.Context(), st, release, []store.Op{op}); err != nil {
			t.Fatal(err)
		}
		o, err := st.Get(t.Context(), op.Key)
		if err != nil {
			t.Fatal(err)
		}
		if got := o.(*v1.Cluster).Spec.TaskNetwork; got != want {
			t.Errorf("client %s: task network = %s, want %s", release, got, want)
		}
	}
}
