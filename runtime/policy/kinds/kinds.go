// Package kinds says how the cluster treats each kind: who may use it, what workers get, and what rollbacks and backups do.
package kinds

import (
	"slices"

	v1 "warren.io/warren/apis/v1"
)

// Descriptor has the answers for one kind. No zero value is an answer.
type Descriptor struct {
	Roles    Roles
	Limited  Limited
	workers  workerView
	Cache    Cache
	Rollback Rollback
	Backup   Backup
	Health   Health
}

// Roles are the least roles that it takes to read, write and delete objects. Admission decides what nobody may do.
type Roles struct{ Read, Write, Delete v1.Role }

// Limited is what a user who is limited to projects may do with a kind. Package projects says which fields that means.
type Limited int

// Each of the last three includes the one before.
const (
	Unseen    Limited = iota + 1
	Reduced           // sees some fields of every object
	Public            // sees every object
	Excerpt           // sees some fields of the project's own
	Readable          // sees the project's own
	Deletable         // and deletes them
	Writable          // and writes them
)

// Cache is how a worker keeps the objects that it gets.
type Cache string

// Rollback is what the rollback of a set does with the objects of the revision that has failed.
type Rollback string

// Health is whether runtime/policy/health assesses a kind.
type Health string

// The answers.
const (
	NotSent  Cache = "not sent"
	InMemory Cache = "in memory"
	OnDisk   Cache = "on disk"
	Erased   Cache = "erased" // on disk, and erased from it once deleted, since it holds credentials

	NotInSets       Rollback = "not in sets" // no manifest can contain it
	Reverted        Rollback = "reverted"
	KeepCredentials Rollback = "keep credentials" // reverted, but the Secrets that Warren uses for it stay
	Kept            Rollback = "kept"             // stays with what it refers to, but comes back if it was removed
	NeverRestored   Rollback = "never restored"   // stays, and stays removed: that has revoked somebody's access

	NoHealth    Health = "none" // it only holds settings or records
	Assessed    Health = "assessed"
	Represented Health = "represented" // assessed, but its owner reports its problems
)

// unknown is for a kind without a descriptor. It exposes nothing, restores nothing, and counts for backups.
var unknown = Descriptor{Roles{admin, admin, admin}, Unseen, hidden, NotSent, NeverRestored, whole, Assessed}

// Of returns the descriptor of a kind.
func Of(kind string) Descriptor {
	if d, ok := table[kind]; ok {
		return d
	}
	return unknown
}

// Cached returns the names of the kinds that workers keep in one of some ways.
func Cached(ways ...Cache) (names []string) {
	for _, k := range v1.Kinds {
		if slices.Contains(ways, Of(k.Name).Cache) {
			names = append(names, k.Name)
		}
	}
	return names
}
