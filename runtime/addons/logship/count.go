package logship

import (
	"cmp"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/containers/logstore"
)

// count brings the cursors up to date. It also runs while nothing can be sent, since lines can be counted only before
// they are deleted.
func (s *shipper) count() {
	logs, err := s.watchAndList()
	s.readErr = err
	if err != nil {
		return
	}
	settings := &s.object.Spec.Settings
	s.countAudit()
	listed := map[string]bool{auditID: true}
	for _, l := range logs {
		listed[l.ID] = true
		if settings.Selects(logstore.Owner(l)) {
			s.countLog(l)
		} else {
			delete(s.Cursors, l.ID)
		}
	}
	s.Settings = settings
	s.Since = s.object.Spec.Since
	for id, c := range s.Cursors {
		if listed[id] || c.gone {
			continue
		}
		c.gone = true
		if !c.Final && len(c.Files) > 0 {
			s.lose(lossGap, 1)
		}
	}
}

// watchAndList watches first, so that no change is missed.
func (s *shipper) watchAndList() ([]host.LogInfo, error) {
	current, kept := s.Logs.Dirs()
	s.watcher.incomplete = false
	if _, err := os.Stat(current); err != nil { // the node's first task creates it
		s.watcher.watch(filepath.Dir(current), entryChanges)
	}
	s.watcher.watch(current, entryChanges)
	s.watcher.watch(kept, entryChanges)
	names, err := s.Logs.Current()
	if err != nil {
		return nil, err
	}
	for _, name := range names {
		s.watcher.watch(filepath.Join(current, name), anyChange)
	}
	logs, err := s.Logs.List()
	for _, l := range logs {
		if l.Removed.IsZero() && !s.object.Spec.Settings.Selects(logstore.Owner(l)) {
			s.watcher.watch(filepath.Join(current, l.Name), entryChanges)
		}
	}
	return logs, err
}

// selectedSince returns the time from which a newly selected log is sent.
// A restore brings back an earlier selection with its time, which must not release the lines excluded since then.
func (s *shipper) selectedSince() time.Time {
	if s.object.Spec.Since.Before(s.Since) {
		return time.Now()
	}
	return s.object.Spec.Since
}

func (s *shipper) countLog(l host.LogInfo) {
	c := s.Cursors[l.ID]
	if c == nil {
		c = &cursor{}
		if s.Settings == nil || !s.Settings.Selects(logstore.Owner(l)) {
			c.Since = s.selectedSince()
		}
		s.Cursors[l.ID] = c
	}
	c.source = recordSource{Workload: logstore.Owner(l), Container: l.Name}
	if c.Final {
		return
	}
	s.withFiles(l.ID, func(map[*segment]*os.File) error {
		c.Final = !l.Removed.IsZero()
		return nil
	})
}

// withFiles updates the cursor of a log, and calls use with its files. A log that cannot be read holds up no other.
func (s *shipper) withFiles(id string, use func(map[*segment]*os.File) error) {
	err := s.openLog(id, func(files []*os.File) error {
		open, gap, err := s.Cursors[id].update(files)
		if err != nil {
			return err
		}
		if gap {
			s.lose(lossGap, 1)
		}
		return use(open)
	})
	if errors.Is(err, host.ErrNotFound) || errors.Is(err, fs.ErrNotExist) {
		s.watcher.incomplete = true // it is being deleted, which a later count sees
		return
	}
	s.readErr = cmp.Or(s.readErr, err)
}

// sweep counts the lines of deleted files as lost. No batch may be under way, since it could still deliver them.
func (s *shipper) sweep() {
	for id, c := range s.Cursors {
		s.lose(lossDeleted, c.sweep())
		if c.gone {
			delete(s.Cursors, id)
		}
	}
}
