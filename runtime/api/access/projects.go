package access

import (
	"context"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/api/boundary"
	"warren.io/warren/runtime/policy/projects"
	"warren.io/warren/runtime/store"
)

func (a *Authorizer) projects() *boundary.Tracker {
	a.tracking.Do(func() { a.tracker = &boundary.Tracker{Store: a.Store} })
	return a.tracker
}

// projectView narrows the view of a viewer or an operator to the caller's projects.
func (a *Authorizer) projectView(c Caller) store.Store {
	unlimited := c
	unlimited.Role, unlimited.isBound = c.Role.Unlimited(), true
	onDenied := func(err error) { a.OnDenied(c, err) }
	v := boundary.View{Inner: person{a.Store, unlimited, func(_ Caller, err error) { onDenied(err) }},
		Tracker: a.projects(), Projects: v1.SplitProjects(c.Project), OnDenied: onDenied}
	if c.User {
		v.Self = meta.Key{Kind: v1.UserKind.Name, Name: c.Name}
	}
	return v
}

// isLimited also holds for the caller behind projectView, which has the role that it has within its projects.
func (c Caller) isLimited() bool {
	return c.Role.IsLimited() || c.Role != v1.RoleTechnician && c.Project != ""
}

// action is like the function of that name. A git source takes an admin only because it has all rights, and the boundary
// admits none that has.
func (p person) action(verb string, key meta.Key) (what string, role v1.Role) {
	what, role = action(verb, key)
	if p.caller.isBound && key.Kind == v1.GitSourceKind.Name && role == v1.RoleAdmin {
		return what, v1.RoleOperator
	}
	return what, role
}

// checkProjects leaves it to admins to move an object to another project.
func (p person) checkProjects(ctx context.Context, ops ...store.Op) error {
	if p.caller.isLimited() { // whose projects the boundary has checked
		return nil
	}
	for _, op := range ops {
		for _, o := range []meta.Object{op.Object, op.Final} {
			if o == nil || projects.Recorded(o) == "" {
				continue
			}
			old, err := store.Find(ctx, p.Store, op.Key)
			if err != nil {
				return err
			}
			if old != nil && projects.Recorded(old) != "" && projects.Recorded(old) != projects.Recorded(o) {
				return p.denied("to move "+op.Key.String()+" to another project", v1.RoleAdmin)
			}
		}
	}
	return nil
}
