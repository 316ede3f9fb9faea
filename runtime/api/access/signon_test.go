package access

import (
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

// TestSessionEndsWithoutTheStore is about a manager without a quorum, which sees no further change.
func TestSessionEndsWithoutTheStore(t *testing.T) {
	passed := make(chan meta.Object, 2)
	s := &sessions{set: func(_ string, o meta.Object) { passed <- o }, byUser: map[string]*session{}}
	cluster, u := meta.New[v1.Cluster](v1.ClusterName), meta.New[v1.User]("anna")
	cluster.Spec.SingleSignOn = &v1.SingleSignOn{Groups: []v1.GroupRole{{Group: "it", Role: v1.RoleAdmin}}}
	u.Spec.Role = v1.RoleSignOn
	u.Status.SignOn = &v1.SignOnSession{Groups: []string{"it"}, Issued: time.Now(), Expires: time.Now().Add(2 * time.Second)}
	s.observe(u.Key(), u) // a list may have it before the Cluster
	s.observe(cluster.Key(), cluster)
	if got, _ := (<-passed).(*v1.User); got == nil || got.Spec.Role != v1.RoleAdmin {
		t.Fatalf("first came %v, want an admin", got)
	}
	if got := <-passed; got != nil {
		t.Errorf("then came %v, want the end of the user", got)
	}
}
