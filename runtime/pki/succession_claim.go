package pki

import (
	"errors"
	"time"
)

// Standing says what a recovered store may ask of the nodes of the store that it came from.
type Standing string

// The values of Standing. A manager that knows of no recovery has none, and is treated like one that is Restored.
const (
	// StoreRestored is a store from a backup. It stands in for a site that does not work.
	StoreRestored Standing = "Restored"
	// StoreContested is a Restored store that has met a working original, and cannot tell which of the two is the site.
	StoreContested Standing = "Contested"
	// StoreRehearsal is a copy that acts on nothing outside its machine.
	StoreRehearsal Standing = "Rehearsal"
	// StoreTakesOver is a store that a user has declared to be the site, whatever still runs.
	StoreTakesOver Standing = "TakesOver"
)

// ClaimTrailer has a Claim as JSON, in a manager's answer to Whoami.
const ClaimTrailer = "warren-claim"

// StoreClaim is what a manager says of its store to a node that may have to follow it.
type StoreClaim struct {
	Standing Standing `json:"standing,omitempty"`
	// Epoch is the revision at which the recovered store began.
	Epoch int64 `json:"epoch,omitempty"`
	// Node is the name of the manager.
	Node string `json:"node,omitempty"`
	// Uptime is that of its process. It is no date, since the clock of a spare machine is often wrong.
	Uptime time.Duration `json:"uptime,omitempty"`
}

// IsUnasked reports whether a store is newer than a revision only because somebody has restored a backup.
func (c StoreClaim) IsUnasked(revision int64) bool {
	return c.Standing != StoreTakesOver && c.Epoch > revision
}

// Why a node does not follow a recovered store.
var (
	ErrRehearsal = errors.New("that manager is a copy of the site, and takes no nodes")
	ErrSiteWorks = errors.New("that manager was restored from a backup while the site works")
)

// CheckFollow decides for a node of an earlier store, which has last known a working majority of it at a time. That
// time is zero if it has known none since it started.
func (c StoreClaim) CheckFollow(worked time.Time) error {
	switch {
	case c.Standing == StoreTakesOver:
		return nil
	case c.Standing == StoreRehearsal, c.Standing == StoreContested:
		return ErrRehearsal
	case !worked.IsZero() && time.Since(worked) <= c.Uptime:
		return ErrSiteWorks
	}
	return nil
}
