package custody

import (
	"errors"
	"time"

	v1 "warren.io/warren/apis/v1"
)

// Errors that callers tell apart.
var (
	ErrLost   = errors.New("its data is lost")
	ErrNoCopy = errors.New("the standby has no whole copy")
)

// Disk is the storage of a node, for one run on one volume. It has no rules of its own. What a method has changed
// survives a power cut once it has returned.
type Disk interface {
	// Scan returns what the node has under an ID, and List the IDs.
	Scan(id string) Holding
	List() Listing

	// Prepare creates a directory unless it exists, and makes its data fit to become the volume's. New is always made
	// anew. beside is a directory with similar data, or zero.
	Prepare(at, beside Place) error
	// Fill copies the data of another directory, or the initial content if from is zero. Own gets all of it or nothing.
	Fill(at, from Place) error
	// Verify completes an interrupted round of a copy, and returns ErrNoCopy unless that is whole.
	Verify(at Place) error
	// WriteMark replaces the mark of a directory, or removes it if that is nil.
	WriteMark(at Place, m *Mark) error
	// WriteLabel declares a copy to be whole. The zero label takes that back.
	WriteLabel(at Place, l Label) error
	// Rename moves a directory to a place that is free. Its label stays behind.
	Rename(from, to Place) error
	// Remove removes a directory at once, if it exists.
	Remove(at Place) error
	// Freeze records the turn for which no task may write the volume, or 0.
	Freeze(turn int64) error

	// Stop ends the processes that have a directory mounted.
	Stop(at Place) error
	// Outdate records that the copy on the volume's standby is of data that is being replaced.
	Outdate() error
}

// Kind is the part that a directory plays.
type Kind string

// The kinds of places.
const (
	Own   Kind = "own"   // the data of a volume, or stray data
	Copy  Kind = "copy"  // of a move or a standby; a mark seals it
	New   Kind = "new"   // being created
	Empty Kind = "empty" // about to take the place of data that is reset
	Kept  Kind = "kept"

	// These are never scanned.
	Snapshot  Kind = "snapshot"
	Snapshots Kind = "snapshots" // all of an ID; a rename adds them to those of another
	Remains   Kind = "remains"   // what was left in Own without data; it may be files of the machine's owner
	Notes     Kind = "notes"     // about the standby and about damage
)

// Place names a directory.
type Place struct {
	Kind Kind
	ID   string
	Name string // of a Snapshot
}

// Mark lies beside data, and says that it is complete.
type Mark struct {
	Volume string    `json:"volume"`
	UID    int64     `json:"uid"`
	Made   time.Time `json:"made"`
	// OwnDisk means that the data was on another file system than the mark, which then does not show whether the data is there.
	OwnDisk bool `json:"ownDisk,omitempty"`
	// Turn is that of the move by which the data came here.
	Turn int64 `json:"turn,omitempty"`
	// Step is the turn of the step that put the data in place, and Replaced the snapshot with the data that was there before.
	Step     int64  `json:"step,omitempty"`
	Replaced string `json:"replaced,omitempty"`
	// Adopted is the spec.adopt of the volume, so that the same manifest finds the data again under its later name.
	Adopted string `json:"adopted,omitempty"`
	// Unfilled means that the volume was reset, and that no task has brought the files of its image yet.
	Unfilled bool `json:"unfilled,omitempty"`
	// WasCopy means that kept data was the copy of a standby. It may be the last good state of its volume.
	WasCopy bool `json:"wasCopy,omitempty"`
	// Ancestors are the IDs under which earlier volumes had this data, oldest first. Those from a backup have "CLUSTER/" in front.
	Ancestors []string `json:"ancestors,omitempty"`
	// Records are those of the volume, for a later one that gets the data.
	Records string `json:"records,omitempty"`
}

// Label says what is known of a copy.
type Label struct {
	// Whole means that it is a standby's copy of the data at one Time. Turn is that of the standby.
	Whole bool
	Turn  int64
	Time  time.Time
	// Undated means that a pass of a move has completed it, which tells nothing about its age.
	Undated bool
	// Set is the same number for copies of one instant, or 0. Members are the IDs of those that were fetched together.
	Set     int64
	Members string
}

// Dir is what is at a place.
type Dir struct {
	Path   string // for messages
	Exists bool
	// Unreadable is why it is not known whether the directory exists.
	Unreadable error
	// Defect is why a directory that exists is not complete. It is not set for a Copy.
	Defect           error
	HasMark, HasData bool
	Mark             Mark
	// IsSeparate means that the data is a file system of its own.
	IsSeparate bool
	// HasNoFiles is only set if Mark.Unfilled is.
	HasNoFiles bool
}

// MayExist reports whether the directory exists, or that cannot be told.
func (d Dir) MayExist() bool { return d.Exists || d.Unreadable != nil }

// Freeze is the record that no task may write a volume.
type Freeze struct {
	Turn  int64 // 0 if tasks may
	Since time.Time
	Err   error // why it cannot be read
}

// Holding is what a node has under one ID.
type Holding struct {
	Own, Copy, Empty, Kept Dir
	Label                  Label // of Copy
	Frozen                 Freeze
	// Hidden is the fault of a pool in which Own is, or may be.
	Hidden error
	// IsUnclaimed means that the node knows its volumes, and that none of them has this ID.
	IsUnclaimed bool
}

// Listing has sorted names.
type Listing struct {
	Own, Kept []string // IDs
	Snapshots []string // of the volume
}

// Unused returns the data that no volume uses, and its form. The kind is "" if there is none.
func (h Holding) Unused() (Kind, Dir, v1.KeptForm) {
	switch {
	case h.Kept.MayExist():
		return Kept, h.Kept, ""
	case h.IsUnclaimed && h.Own.MayExist():
		return Own, h.Own, v1.KeptStray
	case h.IsUnclaimed && h.Label.Whole: // it may be all that is left
		return Copy, h.Copy, v1.KeptStray
	}
	return "", Dir{}, ""
}

// Sealed returns the turn for which the node has completed a copy, whether it has installed that or not.
func (h Holding) Sealed() int64 { return max(h.Copy.Mark.Turn, h.Own.Mark.Turn) }
