package succession

import (
	"errors"
	"time"
)

// Standing says what a recovered store may ask of the nodes of the store that it came from.
type Standing string

// The values of Standing. A manager that knows of no recovery has none, and is treated like one that is Restored.
const (
	// Restored is a store from a backup. It stands in for a site that does not work.
	Restored Standing = "Restored"
	// Contested is a Restored store that has met a working original, and cannot tell which of the two is the site.
	Contested Standing = "Contested"
	// Rehearsal is a copy that acts on nothing outside its machine.
	Rehearsal Standing = "Rehearsal"
	// TakesOver is a store that a user has declared to be the site, whatever still runs.
	TakesOver Standing = "TakesOver"
)

// ClaimTrailer has a Claim as JSON, in a manager's answer to Whoami.
const ClaimTrailer = "warren-claim"

// Claim is what a manager says of its store to a node that may have to follow it.
type Claim struct {
	Standing Standing `json:"standing,omitempty"`
	// Epoch is the revision at which the recovered store began.
	Epoch int64 `json:"epoch,omitempty"`
	// Node is the name of the manager.
	Node string `json:"node,omitempty"`
	// Uptime is that of its process. It is no date, since the clock of a spare machine is often wrong.
	Uptime time.Duration `json:"uptime,omitempty"`
}

// IsUnasked reports whether a store is newer than a revision only because somebody has restored a backup.
func (c Claim) IsUnasked(revision int64) bool { return c.Standing != TakesOver && c.Epoch > revision }

// Why a node does not follow a recovered store.
var (
	ErrRehearsal = errors.New("that manager is a copy of the site, and takes no nodes")
	ErrSiteWorks = errors.New("that manager was restored from a backup while the site works")
)

// CheckFollow decides for a node of an earlier store, which has last known a working majority of it at a time. That
// time is zero if it has known none since it started.
func (c Claim) CheckFollow(worked time.Time) error {
	switch {
	case c.Standing == TakesOver:
		return nil
	case c.Standing == Rehearsal, c.Standing == Contested:
		return ErrRehearsal
	case !worked.IsZero() && time.Since(worked) <= c.Uptime:
		return ErrSiteWorks
	}
	return nil
}
