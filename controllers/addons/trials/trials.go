// Package trials ends changes on trial. It carries out the decision to confirm or roll back a change, and rolls back on timeout.
package trials

import (
	"context"
	"fmt"
	"slices"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
)

// Controller works on one Trial at a time.
type Controller struct {
	// RollBack restores the objects of a trial and sets its decision to Undone, in one commit if it can. It returns what it did.
	RollBack func(context.Context, *v1.Trial) (string, error)
	// Ends has the end of each pending trial by its name. It is taken from the time of day only once, so that setting the clock
	// changes nothing.
	Ends map[string]time.Time
}

// Contract implements control.Controller.
func (Controller) Contract() control.Contract {
	return control.Contract{
		Name: "trials", Kind: "Trial", Runs: control.OnLeader,
		Reads:   []control.Input{{Kind: "Trial"}, control.On(lockChanged), {Kind: "Service", Items: control.NoItems}},
		Writes:  []string{"Trial", "Trial.status", "Trial.spec.{before,objects}"},
		Commits: []string{control.Manifests},
	}
}

// maxEnded is the number of ended trials that are kept.
const maxEnded = 10

// Reconcile implements control.Controller.
func (c Controller) Reconcile(_ context.Context, tx *control.Tx, name string) (control.Result, error) {
	t, ok := control.Get[v1.Trial](tx, name)
	if !ok || t.Status.Phase != "" {
		delete(c.Ends, name)
		return control.Result{}, nil
	}
	if t.Spec.Decision == v1.TrialKeep {
		end(tx, t, v1.TrialConfirmed, "it stays")
		return control.Result{}, nil
	}
	if holder := lockHolder(tx, t); t.Spec.Decision == "" && (holder != "" || t.Status.WaitsFor != "") {
		delete(c.Ends, name)
		recordWait(tx, t, holder)
		return control.Result{After: time.Duration(t.Spec.Within)}, nil
	}
	if _, known := c.Ends[name]; !known {
		c.Ends[name] = tx.Now().Add(v1.TrialTimeLeft(t, tx.Now()))
	}
	if left := c.Ends[name].Sub(tx.Now()); left > 0 && t.Spec.Decision == "" {
		return control.Result{After: left}, nil
	}
	p := control.Work[string]{Key: fmt.Sprint(t.Metadata.UID), Run: func(ctx context.Context) (string, error) { return c.rollBack(ctx, t) }}.Want(tx)
	if p.Done() && t.Spec.Decision == v1.TrialUndone {
		end(tx, t, v1.TrialTakenBack, p.Value)
	} else if p.Err != nil {
		tx.Explain(t, "it cannot be rolled back yet: %v", p.Err)
	}
	return control.Result{}, nil
}

func (c Controller) rollBack(ctx context.Context, t *v1.Trial) (string, error) {
	why := "nobody confirmed it within " + t.Spec.Within.String()
	switch t.Spec.Decision {
	case v1.TrialUndone:
		return "it was rolled back", nil // by another leader
	case v1.TrialUndo:
		why = "rolled back on request"
	}
	did, err := c.RollBack(ctx, t)
	return why + "; " + did, err
}

// end ends a trial, and deletes the oldest ones that have ended.
func end(tx *control.Tx, t *v1.Trial, phase v1.TrialPhase, message string) {
	control.Modify(tx, t, func(t *v1.Trial) {
		t.Status = v1.TrialStatus{Phase: phase, Ended: tx.Now().UTC(), Message: message}
		t.Spec.Before, t.Spec.Objects = nil, nil // they are not needed any more
	})
	if phase == v1.TrialTakenBack {
		tx.Warn(t, string(phase), "%s", message)
	} else {
		tx.Event(t, string(phase), "%s", message)
	}
	over := slices.DeleteFunc(control.List[v1.Trial](tx), func(t *v1.Trial) bool { return t.Status.Phase == "" })
	slices.SortStableFunc(over, func(a, b *v1.Trial) int { return b.Status.Ended.Compare(a.Status.Ended) })
	for i := maxEnded - 1; i < len(over) && tx.Room() > 0; i++ {
		tx.Delete(over[i])
	}
}
