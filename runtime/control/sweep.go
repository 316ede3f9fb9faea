package control

import (
	"maps"

	"warren.io/warren/apis/meta"
)

// This file makes a controller forget what it has kept in memory about objects that are gone.

// minSweepGrowth spares small maps a sweep for each new entry.
const minSweepGrowth = 64

// SweepPace spaces the sweeps of one map, so that each new entry pays for a few lookups. The zero value is ready to use.
type SweepPace struct {
	kept int // entries after the last sweep
}

// Sweep removes the entries about objects of a kind that no longer exist, once the map has grown by a quarter.
// nameOf returns the name of the object that a key is about.
func Sweep[V any](tx *Tx, pace *SweepPace, entries map[string]V, kind *meta.Kind, nameOf func(key string) string) {
	pace.kept = min(pace.kept, len(entries))
	if len(entries)-pace.kept < max(minSweepGrowth, pace.kept/4) {
		return
	}
	snapshot := tx.Snapshot(kind.Name)
	maps.DeleteFunc(entries, func(key string, _ V) bool {
		_, exists := snapshot.Get(meta.Key{Kind: kind.Name, Name: nameOf(key)})
		return !exists
	})
	pace.kept = len(entries)
}

// SweepByName is the nameOf of a map whose keys are the names of the objects.
func SweepByName(key string) string { return key }
