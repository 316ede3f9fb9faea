package sets

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/addons/gitops/sets"
	"warren.io/warren/runtime/manifest"
)

func withRole(t *testing.T, role v1.Role) Request {
	return requestOf(t, v1.KioskSet, fmt.Sprintf("{apiVersion: warren.io/v1, kind: Cluster, metadata: {name: warren}, spec: "+
		"{singleSignOn: {issuer: 'https://id.example.com', clientID: warren, groups: [{group: staff, role: %s}]}}}", role))
}

// newStoreOfViewers returns a store in which the kiosk has made viewers of the group staff.
func newStoreOfViewers(t *testing.T) Store {
	s, cluster := newStore(), withRole(t, v1.RoleViewer).Objects[0]
	cluster.Meta().Labels = map[string]string{v1.SetLabel: v1.KioskSet}
	put(t, s, cluster)
	return s
}

func TestOnlyTheWantedRevisionChangesTheRolesOfGroups(t *testing.T) {
	wanted, earlier := v1.SetVersion{Number: 2}, v1.SetVersion{Number: 1}
	record := func(*v1.SetStatus, sets.Commit) {}
	for name, c := range map[string]struct {
		job  sets.Job
		want v1.Role
	}{
		"the wanted revision":    {sets.Job{Version: wanted, Record: record}, v1.RoleAdmin},
		"a rollback":             {sets.Job{Version: earlier, Back: true, Record: record}, v1.RoleViewer},
		"drift after a rollback": {sets.Job{Version: earlier}, v1.RoleViewer},
	} {
		s, set := newStoreOfViewers(t), meta.New[v1.Set](v1.KioskSet)
		set.Spec.Wanted = wanted
		put(t, s, set)
		c.job.Set, _ = s.Get(t.Context(), v1.KioskSet)
		to := revision{Commit: sets.Commit{Version: c.job.Version}, objects: withRole(t, v1.RoleAdmin).Objects}
		if err := s.commit(t.Context(), c.job, to); err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		o, _ := s.Store.Get(t.Context(), to.objects[0].Key())
		if got := o.(*v1.Cluster).Spec.SingleSignOn.Groups[0].Role; got != c.want {
			t.Errorf("%s: the group has the role %s, want %s", name, got, c.want)
		}
	}
}

// So the end of a trial has none to give back.
func TestNoTrialChangesTheRolesOfGroups(t *testing.T) {
	s := newStoreOfViewers(t)
	onTrial := manifest.Options{Set: v1.KioskSet, Confirm: time.Hour}
	_, err := manifest.Apply(t.Context(), s.Admit(s.Store), withRole(t, v1.RoleAdmin).Objects, onTrial)
	if !errors.Is(err, manifest.ErrNotTriable) {
		t.Errorf("got %v, want a refusal", err)
	}
}

// Viewers read the warnings of a source.
func TestASourceNamesNoUsers(t *testing.T) {
	s, anna := newStoreOfViewers(t), meta.New[v1.User]("anna")
	anna.Spec.Role, anna.Status.SignOn = v1.RoleSignOn, &v1.SignOnSession{Groups: []string{"staff"}}
	put(t, s, anna)
	if plan, err := s.Preview(t.Context(), withRole(t, v1.RoleAdmin)); err != nil || len(plan.Findings) > 0 {
		t.Errorf("findings %v, error %v; want none", plan.Findings, err)
	}
}
