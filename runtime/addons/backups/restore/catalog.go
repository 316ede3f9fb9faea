// Package restore reads the backups on a target for users: it lists them, chooses among them, extracts them, and plans
// the recovery of a whole site. It needs no cluster, and builds for every system that warrenctl runs on.
package restore

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"warren.io/warren/apis/meta"
	"warren.io/warren/runtime/addons/backups/repository"
	"warren.io/warren/runtime/addons/backups/target"
	"warren.io/warren/runtime/encryption"
	"warren.io/warren/runtime/volumebackup"
)

// Subject is what a backup is of: state, images or volume/NAME.
type Subject string

// The subjects that a site has once.
const (
	State  Subject = "state"
	Images Subject = "images"
)

const volumePrefix = "volume/"

// OfVolume returns the subject of the backups of a volume.
func OfVolume(name string) Subject { return Subject(volumePrefix + name) }

// Volume returns the name of the volume, or "".
func (s Subject) Volume() string {
	_, name, _ := strings.Cut(string(s), volumePrefix)
	return name
}

// Check returns an error unless there can be backups of the subject.
func (s Subject) Check() error {
	isVolume := s == OfVolume(s.Volume()) && meta.CheckName(s.Volume()) == ""
	if s != State && s != Images && !isVolume {
		return fmt.Errorf("%q is nothing that is backed up; write state, images or volume/NAME", s)
	}
	return nil
}

func subjectOf(s repository.Series) Subject {
	if s.Kind == repository.Volume {
		return OfVolume(s.Name)
	}
	return Subject(s.Kind)
}

// Site is CLUSTER@EPOCH. Each recovery begins an epoch, which tells the recovered site from its original.
type Site string

// Cluster returns the ID of the cluster.
func (s Site) Cluster() string {
	cluster, _, _ := strings.Cut(string(s), "@")
	return cluster
}

// Backup is a backup as users see it.
type Backup struct {
	ID       string    `json:"id"`
	Site     Site      `json:"site"`
	SiteName string    `json:"siteName,omitempty"`
	Of       Subject   `json:"of"`
	Time     time.Time `json:"time"`
	Node     string    `json:"node"`
	// UID and Ancestors tell volumes of one name apart.
	UID       int64    `json:"uid,omitempty"`
	Ancestors []string `json:"ancestors,omitempty"`
	// Records are as in the header of a backup file.
	Records string `json:"records,omitempty"`
	// Set is the same for the backups of several volumes that are of one moment. With names the other volumes.
	Set  string   `json:"set,omitempty"`
	With []string `json:"with,omitempty"`
	volumebackup.Totals
	// Problem is why it cannot be restored.
	Problem string `json:"problem,omitempty"`
	// Archived means that the problem ends when the provider restores the objects.
	Archived bool `json:"archived,omitempty"`

	stored repository.Backup
}

// About describes the backup of a volume as the header of a backup file does.
func (b Backup) About() volumebackup.About {
	return volumebackup.About{Cluster: b.Site.Cluster(), Volume: b.Of.Volume(), UID: b.UID, Node: b.Node,
		Created: b.Time, Ancestors: strings.Join(b.Ancestors, " "), Records: b.Records}
}

// WalkID is the same for two backups only if their walks are, so that one can resume where the other was interrupted.
func (b Backup) WalkID() []byte {
	return fmt.Appendf(nil, "walk %d of %s %s %s", repository.WalkLayout, b.Site, b.Of, b.ID)
}

// Made returns the time of the backup for messages.
func (b Backup) Made() string { return b.Time.UTC().Format(time.RFC3339) }

// Unreadable is a backup of which only the name is known.
type Unreadable struct {
	Cluster  string  `json:"cluster"`
	Of       Subject `json:"of"`
	Object   string  `json:"object"`
	Damaged  bool    `json:"damaged"`
	Archived bool    `json:"archived,omitempty"` // if it is neither, it has another passphrase

	order  order
	stored time.Time // by the target's clock
}

// order places an unreadable backup among the readable ones of its part.
type order int

const (
	unordered order = iota // none is readable
	older                  // than the newest
	newer
)

func (u Unreadable) hasOtherPassphrase() bool { return !u.Damaged && !u.Archived }

// Catalog is what a target has.
type Catalog struct {
	Backups    []Backup     `json:"backups"` // by cluster and subject, newest first
	Unreadable []Unreadable `json:"unreadable,omitempty"`
}

func catalogOf(l repository.Listing) Catalog {
	c := Catalog{Backups: []Backup{}}
	newest := map[repository.Series]uint64{}
	for _, b := range l.Backups {
		newest[b.Series] = max(newest[b.Series], b.Sequence)
		one := Backup{ID: b.ID, Site: Site(b.Cluster + "@" + cmp.Or(b.Epoch, "0")), SiteName: b.Site,
			Of: subjectOf(b.Series), Time: b.Time, Node: b.Node, UID: b.UID, Ancestors: b.Ancestors, Records: b.Records,
			Set: b.Set, With: b.With, Totals: volumebackup.Totals{Entries: b.Files, Bytes: b.Bytes}, stored: b}
		if b.Problem != nil {
			one.Problem, one.Archived = b.Problem.Error(), b.Archived()
		}
		c.Backups = append(c.Backups, one)
	}
	for _, u := range l.Unreadable {
		archived := errors.Is(u.Err, target.ErrArchived)
		damaged := !archived && !errors.Is(u.Err, encryption.ErrWrongPassphrase)
		one := Unreadable{u.Series.Cluster, subjectOf(u.Series), u.Object, damaged, archived, unordered, u.Stored}
		switch last, isReadable := newest[u.Series]; {
		case isReadable && u.Sequence < last:
			one.order = older
		case isReadable:
			one.order = newer
		}
		c.Unreadable = append(c.Unreadable, one)
	}
	return c
}

// Newest returns the newest backup of each part of each site.
func (c Catalog) Newest() Catalog {
	type part struct {
		site Site
		of   Subject
		uid  int64
	}
	c.Backups = firstOfEach(c.Backups, func(b Backup) part { return part{b.Site, b.Of, b.UID} })
	slices.SortStableFunc(c.Backups, func(a, b Backup) int { return cmp.Compare(a.Site, b.Site) })
	return c
}

// Warnings describes the unreadable backups, except those from before a change of the passphrase.
func (c Catalog) Warnings() (lines []string) {
	for _, u := range c.Unreadable {
		var line string
		switch {
		case u.Damaged:
			line = fmt.Sprintf("a backup of %s%s is damaged: %s", u.Of, when(u.order != older, ", which may be the newest,"), u.Object)
		case u.Archived:
			line = fmt.Sprintf("backups of %s cannot be listed: %v", u.Of, target.ErrArchived)
		case u.order == older:
			continue
		case u.order == newer:
			line = fmt.Sprintf("the newest backups of %s have another passphrase", u.Of)
		default:
			line = fmt.Sprintf("all backups of %s in cluster %s have another passphrase", u.Of, u.Cluster)
		}
		if !slices.Contains(lines, line) {
			lines = append(lines, line)
		}
	}
	return lines
}

func filter[T any](all []T, keep func(T) bool) []T {
	return slices.DeleteFunc(slices.Clone(all), func(x T) bool { return !keep(x) })
}

// firstOfEach returns the first backup for each value of a key.
func firstOfEach[K comparable](all []Backup, key func(Backup) K) (first []Backup) {
	seen := map[K]bool{}
	for _, b := range all {
		if k := key(b); !seen[k] {
			seen[k] = true
			first = append(first, b)
		}
	}
	return first
}
