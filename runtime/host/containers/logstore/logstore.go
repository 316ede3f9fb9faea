// Package logstore files the logs of a node's containers, and keeps them when their tasks are removed:
//
//	NAME/                        the log of a container that exists
//	.kept/NAME@REMOVED/          that of one which was removed at this Unix time in nanoseconds
//	.kept/NAME@REMOVED@failed/   the same, if it had failed
//
// Keeping a log is a single rename, so a crash leaves it in one place or the other. There is no index on disk.
package logstore

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/containers/tasklog"
	"warren.io/warren/runtime/internal/chans"
	"warren.io/warren/runtime/internal/osfile"
)

const (
	// keptDir is inside the directory of logs, since that may be a file system of its own. No task has such a name.
	keptDir      = ".kept"
	originFile   = "origin.json"
	failedSuffix = "@failed"
)

// Store is the directory of logs.
type Store struct {
	dir  string
	wake chan struct{} // gets an element when a log was kept

	limits atomic.Pointer[host.LogRetention]

	beforePrune atomic.Pointer[func()]

	mu     sync.Mutex
	loaded bool
	kept   []*keptLog
}

// keptLog is the log of a container that was removed.
type keptLog struct {
	host.LogInfo
	dir  string
	size int64 // of its lines; only prune uses it
}

// origin is the content of originFile.
type origin struct {
	host.LogOrigin
	UID     int64     `json:"uid"`
	Started time.Time `json:"started"`
}

// New returns the store in a directory, without touching the disk.
func New(dir string) *Store {
	return &Store{dir: dir, wake: make(chan struct{}, 1)}
}

// SetOrigin notes what the log of a container belongs to. It writes only if that has changed. If the log is still that
// of an earlier task with the same name, it is kept first.
func (s *Store) SetOrigin(name string, uid int64, of host.LogOrigin) error {
	dir := filepath.Join(s.dir, name)
	o := readOrigin(dir)
	if o.UID == uid && o.LogOrigin == of {
		return nil
	}
	if o.UID != 0 && o.UID != uid {
		if err := s.Keep(name, false); err != nil {
			return err
		}
		o = origin{}
	}
	if o.Started.IsZero() {
		o.Started = time.Now()
	}
	data, err := json.Marshal(origin{LogOrigin: of, UID: uid, Started: o.Started})
	if err != nil {
		return err
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	file := filepath.Join(dir, originFile)
	if o.UID == 0 { // readers take an incomplete file for a missing one, and a rename would cost several blocks
		return os.WriteFile(file, data, 0o640)
	}
	return osfile.Replace(file, data, 0o640)
}

// readOrigin returns the origin of a log. If there is none, as after a power cut, only the start is known.
func readOrigin(dir string) origin {
	var o origin
	if data, err := tasklog.ReadFileNoAtime(filepath.Join(dir, originFile)); err == nil && json.Unmarshal(data, &o) == nil {
		return o
	}
	_ = tasklog.Read(context.Background(), dir, tasklog.Options{Tail: -1}, func(first tasklog.Line) error {
		o.Started = first.Time
		return io.EOF
	})
	return o
}

// describe returns what the files of a log say about it, and the size of its lines.
func describe(dir, name string) (host.LogInfo, int64) {
	o := readOrigin(dir)
	size := tasklog.Size(dir)
	id := fmt.Sprintf("%s@%d", name, o.Started.UnixNano())
	return host.LogInfo{LogOrigin: o.LogOrigin, ID: id, Name: name, Started: o.Started, Empty: size == 0}, size
}

// Keep moves the log of a removed container to the kept ones. A log without lines is deleted.
func (s *Store) Keep(name string, failed bool) error {
	from := filepath.Join(s.dir, name)
	if tasklog.Size(from) == 0 {
		return os.RemoveAll(from)
	}
	base := fmt.Sprintf("%s@%d", name, time.Now().UnixNano())
	if failed {
		base += failedSuffix
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := os.MkdirAll(filepath.Join(s.dir, keptDir), 0o700); err != nil {
		return err
	}
	if err := os.Rename(from, filepath.Join(s.dir, keptDir, base)); err != nil {
		return err
	}
	if s.loaded {
		s.add(base)
	}
	chans.Notify(s.wake)
	return nil
}

// load reads the kept logs once. The caller holds the lock.
func (s *Store) load() error {
	if s.loaded {
		return nil
	}
	names, err := namesIn(filepath.Join(s.dir, keptDir))
	if err != nil {
		return err
	}
	for _, base := range names {
		s.add(base)
	}
	s.loaded = true
	return nil
}

// add reads an entry of keptDir. The caller holds the lock.
func (s *Store) add(base string) {
	rest, failed := strings.CutSuffix(base, failedSuffix)
	name, removed, _ := strings.Cut(rest, "@")
	nanos, _ := strconv.ParseInt(removed, 10, 64) // an entry without a time expires at once
	l := &keptLog{dir: filepath.Join(s.dir, keptDir, base)}
	l.LogInfo, l.size = describe(l.dir, name)
	l.Removed = time.Unix(0, nanos)
	l.Failed = failed
	s.kept = append(s.kept, l)
}

func namesIn(dir string) ([]string, error) {
	names, err := tasklog.NamesNoAtime(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	return names, err
}

// Current returns the names of the logs that were not kept yet.
func (s *Store) Current() ([]string, error) {
	names, err := namesIn(s.dir)
	return slices.DeleteFunc(names, func(name string) bool { return name == keptDir }), err
}

// List returns all logs. Failed is known only of the kept ones.
func (s *Store) List() ([]host.LogInfo, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.load(); err != nil {
		return nil, err
	}
	var all []host.LogInfo
	for _, l := range s.kept {
		all = append(all, l.LogInfo)
	}
	names, err := s.Current()
	for _, name := range names {
		if info, _ := describe(filepath.Join(s.dir, name), name); !info.Started.IsZero() {
			all = append(all, info)
		}
	}
	return all, err
}

// Locate returns the directory of a log, and whether it is a kept one. id is the ID of a log, or the name of a
// container that exists.
func (s *Store) Locate(id string) (dir string, kept bool, err error) {
	name, _, isID := strings.Cut(id, "@")
	if name == "" || strings.HasPrefix(name, ".") || strings.Contains(name, "/") {
		return "", false, host.ErrNotFound
	}
	dir = filepath.Join(s.dir, name)
	if !isID {
		return dir, false, nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if info, _ := describe(dir, name); info.ID == id {
		return dir, false, nil
	}
	if err := s.load(); err != nil {
		return "", false, err
	}
	for _, l := range s.kept {
		if l.ID == id {
			return l.dir, true, nil
		}
	}
	return "", false, host.ErrNotFound
}
