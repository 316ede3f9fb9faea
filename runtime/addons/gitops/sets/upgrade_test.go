package sets

import (
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/addons/gitops/sets"
	"warren.io/warren/runtime/manifest"
)

func TestOnlyTheWantedRevisionChangesTheUpgrade(t *testing.T) {
	site := func(version string) Request {
		text := "apiVersion: warren.io/v1\nkind: Service\nmetadata: {name: web}\nspec: {image: web}\n"
		if version != "" {
			text += "---\napiVersion: warren.io/v1\nkind: Upgrade\nmetadata: {name: warren}\nspec: {version: " + version + "}"
		}
		return requestOf(t, v1.KioskSet, text)
	}
	set := meta.New[v1.Set](v1.KioskSet)
	set.Spec.Wanted = v1.SetVersion{Number: 2, Prune: true}
	wanted, earlier := set.Spec.Wanted, v1.SetVersion{Number: 1}
	for _, c := range []struct {
		name, has, gets string
		job             sets.Job
		changes         int
	}{
		{"a new version", "0.3.1", "0.3.2", sets.Job{Version: wanted}, 1},
		{"a new version on trial", "0.3.1", "0.3.2", sets.Job{Version: wanted, Confirm: time.Minute}, 1},
		{"a revert", "0.3.1", "", sets.Job{Version: wanted}, 1},
		{"a rollback to another version", "0.3.2", "0.3.1", sets.Job{Version: earlier, Back: true}, 0},
		{"a rollback to none", "0.3.1", "", sets.Job{Version: earlier, Back: true}, 0},
		{"a rollback of a removal", "", "0.3.1", sets.Job{Version: earlier, Back: true}, 0},
		{"drift after a rollback", "0.3.2", "0.3.1", sets.Job{Version: earlier}, 0},
	} {
		s := newStore()
		_, err := manifest.Apply(t.Context(), s.Admit(s.Store), site(c.has).Objects, manifest.Options{Set: v1.KioskSet})
		if err != nil {
			t.Fatal(err)
		}
		plan, err := s.plan(t.Context(), c.job, set, site(c.gets).Objects)
		if err != nil || plan.Changes() != c.changes {
			t.Errorf("%s: %d changes (%v), want %d", c.name, plan.Changes(), err, c.changes)
		}
	}
}
