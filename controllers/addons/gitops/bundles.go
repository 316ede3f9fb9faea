package gitops

import (
	"context"
	"slices"
	"strconv"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
)

// This file reports the state of each Bundle's set in the Bundle's status. A bundle counts as applied only once its objects are applied.

// Bundles works on one Bundle at a time.
type Bundles struct{}

// Contract implements control.Controller.
func (Bundles) Contract() control.Contract {
	return control.Contract{
		Name: "bundles", Kind: "Bundle", Runs: control.OnLeader,
		Reads:  []control.Input{{Kind: "Bundle"}, {Kind: "Set", Items: bundleOf}},
		Writes: []string{"Bundle.status"},
	}
}

func bundleOf(_, new meta.Object) []string {
	if new == nil || new.Meta().Owner.Kind != v1.BundleKind.Name {
		return nil
	}
	return []string{new.Meta().Owner.Name}
}

// Reconcile implements control.Controller.
func (Bundles) Reconcile(_ context.Context, tx *control.Tx, name string) (control.Result, error) {
	b, ok := control.Get[v1.Bundle](tx, name)
	set, hasSet := control.Get[v1.Set](tx, v1.BundleSetPrefix+name)
	if !ok || !hasSet || set.Metadata.Owner.UID != b.Metadata.UID || set.Status.Observed == 0 {
		return control.Result{}, nil
	}
	v, applied, healthy := set.Status.Applied, set.Status.Conditions.Find(v1.ConditionApplied), set.Status.Conditions.Find(v1.ConditionHealthy)
	control.Modify(tx, b, func(b *v1.Bundle) {
		st := &b.Status
		st.Services = set.Status.Services
		if overridden := set.Status.Conditions.Find(v1.ConditionOverridden); overridden.Status != "" {
			st.Conditions = st.Conditions.With(overridden, tx.Now())
		} else {
			st.Conditions = slices.DeleteFunc(st.Conditions, func(c meta.Condition) bool { return c.Type == v1.ConditionOverridden })
		}
		was := st.Conditions.Find(v1.ConditionHealthy)
		changed := was.Reason != healthy.Reason || was.Message != healthy.Message && healthy.Status != meta.True
		if changed || was.Message != healthy.Message {
			st.Conditions = st.Conditions.With(healthy, tx.Now())
		}
		// The number stays after a rollback, so that no older bundle is taken.
		if number, _ := strconv.ParseInt(v.Name, 10, 64); number > st.Number && set.Status.Observed >= v.Number {
			st.Number, st.Digest, st.Signer, st.Made, st.Applied, st.Objects = number, v.Digest, v.Signer, v.Made, set.Status.AppliedAt, v.Objects
			changed = true
		}
		isDownloading := set.Status.Downloading && applied.Reason == v1.SourcePending
		// A manager refuses a bundle that is damaged before it is a revision, which stays visible until there is news of the set.
		if changed || isDownloading || st.Conditions.Find(v1.ConditionApplied).Reason != v1.SourceRefused {
			st.Conditions = st.Conditions.With(applied, tx.Now())
		}
	})
	return control.Result{}, nil
}
