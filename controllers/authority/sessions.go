package authority

import (
	"context"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/internal/trigger"
	"warren.io/warren/runtime/control"
)

// Sessions deletes the users whose single sign-on has ended, so that neither a clock nor a rollback brings them back.
type Sessions struct {
	// Seen has when this leader first saw each session, by user. As with tokens, a session ends when it has been known
	// for its whole length, whatever the time of day says.
	Seen map[string]SeenSession
}

// SeenSession is an entry of Sessions.Seen.
type SeenSession struct{ issued, at time.Time }

// Contract implements control.Controller.
func (Sessions) Contract() control.Contract {
	return control.Contract{
		Name: "sessions", Kind: "User", Runs: control.OnLeader,
		Reads:  []control.Input{{Kind: "User"}, {Kind: "Cluster", Items: trigger.All}},
		Writes: []string{"User"},
	}
}

// Reconcile implements control.Controller.
func (c Sessions) Reconcile(_ context.Context, tx *control.Tx, name string) (control.Result, error) {
	stored, ok := control.Get[v1.User](tx, name)
	if !ok || stored.Spec.Role != v1.RoleSignOn {
		delete(c.Seen, name)
		return control.Result{}, nil
	}
	if u := withRights(tx, stored); u != nil {
		session, now := u.Status.SignOn, tx.Now()
		if !c.Seen[name].issued.Equal(session.Issued) {
			c.Seen[name] = SeenSession{issued: session.Issued, at: now}
		}
		if left := min(session.Expires.Sub(now), session.Expires.Sub(session.Issued)-now.Sub(c.Seen[name].at)); left > 0 {
			return control.Result{After: left}, nil
		}
	}
	tx.Delete(stored)
	return control.Result{}, nil
}

// withRights returns a user with the rights that apply now, or nil. u may be nil.
func withRights(tx *control.Tx, u *v1.User) *v1.User {
	if u == nil || u.Spec.Role != v1.RoleSignOn {
		return u
	}
	cluster, ok := control.Get[v1.Cluster](tx, v1.ClusterName)
	if !ok {
		return nil
	}
	return cluster.Spec.SingleSignOn.Resolve(u, tx.Now())
}
