package manifest

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/policy/routing"
	"warren.io/warren/runtime/store"
)

// CheckRoutes refuses a plan with a second claim to a route, as its commit would. It only reads, since a viewer may run diff.
func (p Plan) CheckRoutes(ctx context.Context, in store.Store) error {
	var changed []Step
	replaced := map[meta.Key]bool{}
	for _, step := range p.Steps {
		if step.Key.Kind == v1.IngressKind.Name && step.Action != Unchanged {
			changed, replaced[step.Key] = append(changed, step), true
		}
	}
	if len(changed) == 0 {
		return nil
	}
	after, err := ListKinds(ctx, in, v1.IngressKind.Name)
	if err != nil {
		return err
	}
	after = slices.DeleteFunc(after, func(o meta.Object) bool { return replaced[o.Key()] })
	for _, step := range changed {
		after = append(after, step.To)
	}
	holders := map[string][]claimHolder{}
	for _, o := range after {
		for _, c := range claimsOf(o) {
			holders[c.What] = append(holders[c.What], claimHolder{o, c})
		}
	}
	var wrong []error
	for _, step := range changed {
		had, invalid := claimsOf(step.From), &store.InvalidError{Key: step.Key}
		taken := map[meta.Object][]meta.Claim{} // by holder
		for _, c := range claimsOf(step.To) {
			i := slices.IndexFunc(holders[c.What], func(h claimHolder) bool {
				return h.Key() != step.Key && c.Conflicts(h.claim)
			})
			sameField := func(other meta.Claim) bool { return other.At == c.At }
			if i < 0 || slices.ContainsFunc(had, c.Equal) {
				continue
			}
			if holder := holders[c.What][i].Object; !slices.ContainsFunc(taken[holder], sameField) {
				taken[holder] = append(taken[holder], c)
			}
		}
		for _, holder := range after {
			p.reportTaken(&invalid.Problems, step.To, holder, taken[holder])
		}
		if invalid.Err() != nil {
			wrong = append(wrong, invalid)
		}
	}
	return errors.Join(wrong...)
}

// claimHolder is an object with one of its claims.
type claimHolder struct {
	meta.Object
	claim meta.Claim
}

// reportTaken reports the claims of an Ingress that another one holds. Those of a renamed one are a single problem.
func (p Plan) reportTaken(problems *meta.Problems, claimant, holder meta.Object, taken []meta.Claim) {
	if len(taken) == 0 {
		return
	}
	set := holder.Meta().Labels[SetLabel]
	inFiles := slices.ContainsFunc(p.Steps, func(s Step) bool { return s.Key == holder.Key() })
	if inFiles || set == "" || set != claimant.Meta().Labels[SetLabel] {
		for _, c := range taken {
			problems.Add(c.At, "%s is taken by %s; choose another one", c.What, holder.Key())
		}
		return
	}
	more := ""
	if len(taken) > 1 {
		more = fmt.Sprintf(" (with %d more)", len(taken)-1)
	}
	problems.Add(taken[0].At, "%s is taken by %s%s, which is not in these files; if it was renamed, add --prune",
		taken[0].What, holder.Key(), more)
}

// routes finds the routes that are protected less, and those that move to a service that has yet to start.
func (c *checker) routes() {
	for _, r := range c.comparedRoutes() {
		if losses := r.Losses(); len(losses) > 0 {
			c.addAbout(RouteOpened, r.Before.Ingress, "the route %s %s", r.Name, strings.Join(losses, " and "))
		}
		from, to := r.Before.Service, r.After.Service
		isNew := c.byKey[meta.Key{Kind: v1.ServiceKind.Name, Name: to}].Action == Created
		isSameRoute := r.Before.Route() == r.After.Route()
		if isNew && isSameRoute && from != to {
			c.addAbout(RouteInterrupted, r.After.Ingress, "routes that move to the new service %s answer 503 until it is ready", to)
		}
	}
}

// comparedRoutes returns the routes that are served before and after the plan, if it changes an Ingress.
func (c *checker) comparedRoutes() []routing.Route {
	changed := map[meta.Key]meta.Object{}
	for _, step := range c.steps {
		if step.Key.Kind == v1.IngressKind.Name && (step.writes() || step.Action == Deleted) {
			changed[step.Key] = step.To
		}
	}
	if len(changed) == 0 {
		return nil
	}
	all := map[meta.Key]meta.Object{}
	for _, o := range c.before(v1.IngressKind) {
		all[o.Key()] = o
	}
	before := routing.Of(all)
	maps.Copy(all, changed)
	return before.Compare(routing.Of(all))
}

// claimsOf returns the routes of an Ingress, which may be nil.
func claimsOf(o meta.Object) []meta.Claim {
	if o == nil {
		return nil
	}
	return v1.IngressKind.Claims(o)
}
