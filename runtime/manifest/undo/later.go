package undo

import (
	"slices"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

// LeaveOut plans a later revision while the rollback in Good runs. It returns false if the revision is applied whole,
// because it may have mended the first of the faulty objects.
func LeaveOut(in Input) (Plan, bool) {
	g := newGraph(in)
	if cause := in.Faulty[0]; !g.isChanged(cause) || !in.Repeats(cause) {
		return Plan{}, false
	}
	g.Faulty, g.isUnapplied = nil, true
	for _, key := range g.changed {
		switch isFaulty := slices.Contains(in.Faulty, key); {
		case isFaulty && in.Repeats(key):
			g.Faulty = append(g.Faulty, key)
		case isFaulty, key.Kind == v1.UpgradeKind.Name: // an Upgrade has a way back of its own
			g.edited[key] = true
		}
	}
	return g.plan(), true
}

// Repeats reports whether Wanted has an object, and all that it needs, as Failed has.
func (in Input) Repeats(key meta.Key) bool {
	needs := in.Wanted.reachable(key, func(meta.Key) bool { return false })
	return in.Failed[key] != nil && !slices.ContainsFunc(append(needs, key), in.isEdited)
}

// isEdited compares Failed and Wanted. A Secret or Config counts as a part of those that read the changed keys.
func (in Input) isEdited(key meta.Key) bool {
	if isSource(key) {
		return false
	}
	o := in.Wanted[key]
	return !sameManifest(in.Failed[key], o) || slices.ContainsFunc(referencesOf(o), func(source meta.Key) bool {
		changed := changedValues(source, in.Failed[source], in.Wanted[source])
		return slices.ContainsFunc(changed, func(v value) bool { return reads(o, v) })
	})
}
