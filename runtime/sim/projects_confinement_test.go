package sim

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/store"
)

// limitedUser returns an operator of the project of a site's services.
func limitedUser(s *appSite) *v1.User {
	u := meta.New[v1.User]("anna")
	u.Spec = v1.UserSpec{Role: v1.RoleProjectOperator, Key: fmt.Sprintf("%064x", 1),
		Project: s.check.services["till"].Metadata.Annotations[v1.AnnotationProject]}
	return u
}

func (s *appSite) areConfined(want bool) error {
	for name, svc := range s.check.services {
		if (len(svc.Spec.Networks) > 0) != want {
			return fmt.Errorf("%s has the networks %q", name, svc.Spec.Networks)
		}
	}
	for _, o := range s.allObjects("Task") {
		if t := o.(*v1.Task); slices.Contains(t.Spec.Capabilities.Drop, "NET_RAW") != want {
			return fmt.Errorf("%s drops %q", t.Key(), t.Spec.Capabilities.Drop)
		}
	}
	return nil
}

func TestFirstLimitedUserConfinesWhatRuns(t *testing.T) {
	for _, way := range []string{byApply, byGit, byBundle, byKiosk} {
		t.Run(way, func(t *testing.T) {
			till, db := app{name: "till", version: 1}, app{name: "db", version: 1}
			s := runningSite(t, way, till, db)
			must(t, s.User(store.CreateOp(limitedUser(s))), s.Run(10*time.Minute), s.serving("till:1", "db:1")(), s.areConfined(true))
			if set := s.set(); set != nil && len(set.Status.Services) > 0 {
				t.Errorf("the set takes that for a change of its services: %v", set.Status.Services)
			}
			must(t, s.ship(till.next(""), app{name: "sign", version: 1}), s.Run(10*time.Minute))
			must(t, s.serving("till:2", "db:1", "sign:1")(), s.areConfined(true))
			must(t, s.ship(till.next("").next(crashesAtStart)), s.Run(6*time.Minute), s.serving("till:2")(), s.areConfined(true))
			if starts := s.builds["db:1"].starts; starts != 1 {
				t.Errorf("db was started %d times, want once", starts)
			}
		})
	}
}

func TestUpgradeConfinesNothingUntilADeployment(t *testing.T) {
	aloneAndInSet(t, func(t *testing.T, way string) {
		till, db := app{name: "till", version: 1}, app{name: "db", version: 1}
		s := runningSite(t, way, till, db)
		_, err := store.Admit(s.store, v1.Kinds, s.Now).Commit(t.Context(), store.CreateOp(limitedUser(s))) // as the last release
		s.publish()
		must(t, err, s.Run(10*time.Minute), s.ship(till, db), s.Run(10*time.Minute), s.areConfined(false), s.neverStarted("till:1", "db:1"))
		must(t, s.ship(till.next("")), s.Run(10*time.Minute), s.serving("till:2", "db:1")(), s.areConfined(true))
	})
}
