package authority

import (
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
)

func TestSessionEndsWhateverTheClockSays(t *testing.T) {
	issued := time.Date(2026, 6, 1, 0, 0, 0, 0, time.UTC)
	cluster, u := meta.New[v1.Cluster](v1.ClusterName), meta.New[v1.User]("anna")
	cluster.Spec.SingleSignOn = &v1.SingleSignOn{Groups: []v1.GroupRole{{Group: "it", Role: v1.RoleAdmin}}}
	u.Spec.Role = v1.RoleSignOn
	u.Status.SignOn = &v1.SignOnSession{Groups: []string{"it"}, Issued: issued, Expires: issued.Add(time.Hour)}
	snapshot := control.NewSnapshot(v1.Kinds, []meta.Object{cluster, u}, 1)
	for _, now := range []time.Time{issued, issued.AddDate(0, 0, -100), time.Unix(0, 0)} {
		c := Sessions{Seen: map[string]SeenSession{}}
		contract := c.Contract()
		for deletions, after := range []time.Duration{time.Hour, 0} {
			tx := control.NewTx(snapshot, &contract, now)
			result, err := c.Reconcile(t.Context(), tx, "anna")
			if err != nil {
				t.Fatal(err)
			}
			if ops, err := tx.Ops(); err != nil || result.After != after || len(ops) != deletions {
				t.Fatalf("at %s: again after %s with %d operations, %v", now, result.After, len(ops), err)
			}
			now = now.Add(result.After)
		}
	}
}
