// Package undo plans how a change is taken back. Each object gets its earlier or its later version, for a reason.
// Sets and trials carry out the plan.
package undo

import (
	"slices"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

// Input is what a plan is made from. It is not modified.
type Input struct {
	// Good is the revision to return to. Wanted is the Failed one with what has been changed since, if anything.
	Good, Failed, Wanted Objects
	// Cluster has the present objects of ClusterKinds, whoever has applied them.
	Cluster Objects
	// Faulty are the objects that have failed, and Troubled those that are not ready because of a problem.
	Faulty, Troubled []meta.Key
	// Touched are the workloads whose later version may have changed data.
	Touched []meta.Key
	// Unconfirmed is set for a trial. Any part of it may have locked the user out.
	Unconfirmed bool
}

// Plan is the outcome of an undo.
type Plan struct {
	Objects Objects
	// Steps has the objects that differ between Good and Wanted, by themselves or by their Secrets and Configs.
	Steps []v1.UndoStep
}

// A rule gives the reason for which it applies to an object, or "". It may name another object as the cause.
type rule struct {
	stays   bool
	applies func(p *planner, key meta.Key) (reason v1.UndoReason, cause meta.Key)
}

const stays, goesBack = true, false

// rules are the six of "Rollback" in help gitops. The first one that applies to an object decides.
var rules = []rule{
	{stays, (*planner).isProtected},
	{goesBack, (*planner).hasFailed},
	{stays, (*planner).hasData},
	{goesBack, (*planner).isDependant},
	{stays, (*planner).isWanted},
	{goesBack, (*planner).isRest},
}

var none meta.Key

type planner struct {
	*graph
	steps map[meta.Key]v1.UndoStep
	// data is the first object that stays because of its data.
	data meta.Key
}

// New makes a plan.
func New(in Input) Plan { return newGraph(in).plan() }

func (g *graph) plan() Plan {
	p := &planner{graph: g, steps: map[meta.Key]v1.UndoStep{}}
	for slices.ContainsFunc(rules, p.apply) {
		// Each decision may make an earlier rule apply to another object.
	}
	for _, key := range p.changed {
		if _, decided := p.steps[key]; !decided { // a later revision has deleted it, and nothing misses it
			p.steps[key] = v1.UndoStep{Object: key, Stays: true, Reason: v1.UndoLater}
		}
	}
	p.protectRoutes()
	mix := p.mix()
	p.mergeSources(mix)
	plan := Plan{Objects: p.reconnect(mix)}
	for _, key := range p.changed {
		plan.Steps = append(plan.Steps, p.steps[key])
	}
	return plan
}

// apply reports whether a rule has decided anything.
func (p *planner) apply(r rule) (decided bool) {
	for _, key := range p.changed {
		if _, done := p.steps[key]; done {
			continue
		}
		if reason, cause := r.applies(p, key); reason != "" {
			p.steps[key] = v1.UndoStep{Object: key, Stays: r.stays, Reason: reason, Cause: cause}
			decided = true
		}
		if p.data == none && p.holdsData(key) {
			p.data = key
		}
	}
	return decided
}

// isProtected is rule 1. protectRoutes adds the Ingresses, since only the whole result shows which routes lose a check.
func (p *planner) isProtected(key meta.Key) (v1.UndoReason, meta.Key) {
	if p.access[key] {
		return v1.UndoAccess, none
	}
	if p.isForwardOnly(key) {
		return v1.UndoForwardOnly, none
	}
	if heir, ok := first(p.heirs[key], p.isForwardOnly); ok {
		return v1.UndoStorage, heir
	}
	// A trial would take the migration back, and its client would start without it.
	if client, ok := first(p.clientsOf(key), p.isForwardOnly); ok && p.Unconfirmed {
		return v1.UndoNeeded, client
	}
	return "", none
}

// hasFailed is rule 2.
func (p *planner) hasFailed(key meta.Key) (v1.UndoReason, meta.Key) {
	if p.Unconfirmed && p.serves(key) {
		return v1.UndoSameChange, none
	}
	if slices.Contains(p.Faulty, key) {
		return v1.UndoFailed, none
	}
	if giver, ok := first(p.givers[key], p.goesBack); ok { // or the storage would have two writers
		return v1.UndoStorage, giver
	}
	return "", none
}

// hasData is rule 3.
func (p *planner) hasData(key meta.Key) (v1.UndoReason, meta.Key) {
	if p.Wanted[key] != nil && slices.Contains(p.Touched, key) {
		return v1.UndoData, none
	}
	migrations := migrationsOf(p.Wanted[key])
	couldStart := !slices.ContainsFunc(migrations, p.goesBack)
	if migration, ok := first(migrations, p.holdsData); ok && couldStart {
		return v1.UndoMigrated, migration
	}
	if heir, ok := first(p.heirs[key], p.stays); ok {
		return v1.UndoStorage, heir
	}
	return "", none
}

// isDependant is rule 4.
func (p *planner) isDependant(key meta.Key) (v1.UndoReason, meta.Key) {
	if need, ok := first(p.needs[key], p.goesBack); ok {
		return v1.UndoDependant, need
	}
	for _, v := range p.changedValuesOf(p.Wanted[key]) {
		if p.isNewVersion(key) && p.isTakenBack(v) {
			return v1.UndoDependant, v.source
		}
	}
	if p.suspect[key] && !p.edited[key] && slices.Contains(p.Troubled, key) {
		return v1.UndoNotReady, none
	}
	// A migration that has not started would change the data of the earlier version.
	if clients := p.clientsOf(key); slices.ContainsFunc(clients, p.goesBack) && !slices.ContainsFunc(clients, p.stays) {
		return v1.UndoSameChange, none
	}
	return "", none
}

// isWanted is rule 5.
func (p *planner) isWanted(key meta.Key) (v1.UndoReason, meta.Key) {
	if p.edited[key] && p.Wanted[key] != nil {
		return v1.UndoLater, none
	}
	if p.data != none && p.serves(key) { // few manifests say who uses a database
		return v1.UndoBesideData, p.data
	}
	if user, ok := first(p.neededBy[key], func(user meta.Key) bool { return p.stays(user) || p.others[user] != nil }); ok {
		return v1.UndoNeeded, user
	}
	return "", none
}

// isRest is rule 6. A later deletion goes back only if an earlier version needs the object, or its replacement is missing.
func (p *planner) isRest(key meta.Key) (v1.UndoReason, meta.Key) {
	if !p.edited[key] {
		return v1.UndoSameChange, none
	}
	missesIt := func(other meta.Key) bool {
		mayReplace := other.Kind == key.Kind && p.Good[other] == nil && p.Failed[other] == nil
		return p.goesBack(other) && (mayReplace || slices.Contains(NeedsOf(p.Good[other]), key))
	}
	if other, ok := first(p.changed, missesIt); ok {
		return v1.UndoNeeded, other
	}
	return "", none
}

func (p *planner) stays(key meta.Key) bool { return p.steps[key].Stays }

func (p *planner) goesBack(key meta.Key) bool {
	step, decided := p.steps[key]
	return decided && !step.Stays
}

func (p *planner) holdsData(key meta.Key) bool {
	reason := p.steps[key].Reason
	return reason == v1.UndoData || reason == v1.UndoMigrated || reason == v1.UndoForwardOnly
}

// mix returns the version of each object that has been decided.
func (p *planner) mix() Objects {
	mix := Objects{}
	for key, o := range p.Good {
		if !p.stays(key) {
			mix[key] = o
		}
	}
	for key, o := range p.Wanted {
		if p.stays(key) || !p.differs[key] {
			mix[key] = o
		}
	}
	return mix
}

func first(keys []meta.Key, matches func(meta.Key) bool) (meta.Key, bool) {
	if i := slices.IndexFunc(keys, matches); i >= 0 {
		return keys[i], true
	}
	return none, false
}
