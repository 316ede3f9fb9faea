package sets

import (
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/addons/gitops/sets"
)

func TestOnlyNewRevisionsChangeNetworks(t *testing.T) {
	const (
		text = "apiVersion: warren.io/v1\nkind: Cluster\nmetadata: {name: warren}\n" +
			"spec: {taskNetwork: 10.70.0.0/16, serviceNetwork: 10.71.0.0/16}"
		kept = "10.80.0.0/16 10.81.0.0/16"
	)
	record := func(*v1.SetStatus, sets.Commit) {}
	for _, c := range []struct {
		name string
		job  sets.Job
		want string
	}{
		{"rollback", sets.Job{Back: true, Record: record}, kept},
		{"drift", sets.Job{}, kept},
		{"new revision", sets.Job{Record: record}, "10.70.0.0/16 10.71.0.0/16"},
	} {
		t.Run(c.name, func(t *testing.T) {
			s, cluster := newStore(), meta.New[v1.Cluster](v1.ClusterName)
			cluster.Spec.TaskNetwork, cluster.Spec.ServiceNetwork = "10.80.0.0/16", "10.81.0.0/16"
			put(t, s, cluster)
			c.job.Set = meta.New[v1.Set](v1.KioskSet)
			plan, err := s.plan(t.Context(), c.job, c.job.Set, requestOf(t, v1.KioskSet, text).Objects)
			if err != nil {
				t.Fatal(err)
			}
			if _, err := plan.Commit(t.Context(), s.Admit(s.Store)); err != nil {
				t.Fatal(err)
			}
			o, err := s.Store.Get(t.Context(), cluster.Key())
			if err != nil {
				t.Fatal(err)
			}
			spec := o.(*v1.Cluster).Spec
			if got := spec.TaskNetwork + " " + spec.ServiceNetwork; got != c.want {
				t.Errorf("networks = %s, want %s", got, c.want)
			}
		})
	}
}
