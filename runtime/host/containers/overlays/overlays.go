// Package overlays lets tasks write to files that come from a Secret or Config. Those stay in memory, as the lower
// directory of an overlay file system. Only what a task changes goes to the disk, where its successors find it.
package overlays

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"

	"warren.io/warren/runtime/internal/osfile"
)

// Top is the name of what a task mounts, in a lower directory. It may be a file, which the root of an overlay cannot.
const Top = "files"

// Store has the overlays of a node. All its state is in its directories, so tasks outlive the process.
type Store struct {
	DataDir string // has KEY/NUMBER for each layer, and KEY/replaced
	RunDir  string // has mounts/KEY.NUMBER, and the links tasks/TASK/KEY to a NUMBER
	// OnReplaced is told where something that a task has written is kept, now that another version took its place.
	OnReplaced func(kept string)
}

// mounting is held while layers are mounted, unmounted or compared.
var mounting sync.Mutex

// Key names the changes of a replica at a path. It follows from names alone, so a service that is created again finds
// them.
func Key(service string, slot int, target string) string {
	sum := sha256.Sum256([]byte(target))
	name := strings.NewReplacer(",", "_", `\`, "_", `"`, "_").Replace(path.Base(target)) // special in mount options
	return fmt.Sprintf("%s.%d.%.30s-%x", service, slot, name, sum[:4])
}

// TasksDir returns the directory that has an entry for each task that has to be released.
func (s *Store) TasksDir() string { return filepath.Join(s.RunDir, "tasks") }

// Mount lays the changes of a key over a lower directory, and returns what the task mounts.
func (s *Store) Mount(task, key, lower string) (string, error) {
	source, err := list(lower)
	if err != nil {
		return "", err
	}
	mounting.Lock()
	defer mounting.Unlock()
	mounted, idle, err := s.layers(task, key)
	if err != nil {
		return "", err
	}
	for _, l := range mounted {
		if maps.Equal(l.base(), source) {
			return l.top(), l.claim()
		}
	}

	l := layer{store: s, task: task, key: key, number: 1}
	switch {
	case len(mounted) > 0: // the predecessor keeps its files, and two overlays cannot share an upper directory
		l.number = mounted[len(mounted)-1].number + 1
	case len(idle) > 0:
		l, idle = idle[0], idle[1:]
	}
	for _, other := range idle { // a power cut has interrupted an update
		if err := other.abandon(); err != nil {
			return "", err
		}
	}
	if err := l.mount(lower, source); err != nil {
		return "", err
	}
	if len(mounted) > 0 {
		if err := mounted[0].handOver(l); err != nil {
			return "", errors.Join(err, l.unmount(), l.yieldTo(mounted[0]))
		}
	}
	return l.top(), nil
}

// Release ends the use of overlays by a task whose processes have ended.
func (s *Store) Release(task string) error {
	dir := filepath.Join(s.TasksDir(), task)
	if !osfile.Exists(dir) {
		return nil
	}
	mounting.Lock()
	defer mounting.Unlock()
	for _, l := range s.layersOf(task) {
		if err := s.release(l); err != nil {
			return fmt.Errorf("release %s: %w", l.dir(), err)
		}
	}
	return os.RemoveAll(dir)
}

func (s *Store) release(l layer) error {
	if l.isShared() {
		return nil
	}
	mounted, _, _ := s.layers(l.task, l.key) // a failing disk must not keep the task from ending
	others := slices.DeleteFunc(mounted, func(other layer) bool { return other == l })
	hasChanges := l.has(func(change) bool { return true })
	isHandedOver := hasChanges && len(others) > 0 && l.handOver(others[0]) == nil
	if err := l.unmount(); err != nil {
		return err
	}
	// After a failure, as on a full disk, the layer stays for the next Mount.
	switch {
	case isHandedOver:
		_ = l.yieldTo(others[0])
	case !hasChanges:
		_ = l.remove()
	}
	return nil
}

// MayHaveChanges reports whether a task would miss anything without the overlay of a key.
func (s *Store) MayHaveChanges(key string) bool {
	mounted, idle, err := s.layers("", key)
	return err != nil || slices.ContainsFunc(append(mounted, idle...), layer.isTouched)
}

// IsMounted reports whether a task may have the changes of a key mounted.
func (s *Store) IsMounted(key string) bool {
	mounted, _, err := s.layers("", key)
	return err != nil || len(mounted) > 0
}

// UpperDirs returns the directories on the disk that a task writes through its overlays.
func (s *Store) UpperDirs(task string) (dirs []string) {
	for _, l := range s.layersOf(task) {
		dirs = append(dirs, l.upper())
	}
	return dirs
}

// layers returns the layers of a key, oldest first. There are several only while an update changes the source.
func (s *Store) layers(task, key string) (mounted, idle []layer, err error) {
	entries, err := os.ReadDir(filepath.Join(s.DataDir, key))
	var numbers []int
	for _, e := range entries {
		if number, err := strconv.Atoi(e.Name()); err == nil {
			numbers = append(numbers, number)
		}
	}
	slices.Sort(numbers)
	for _, number := range numbers {
		if l := (layer{store: s, task: task, key: key, number: number}); l.isMounted() {
			mounted = append(mounted, l)
		} else {
			idle = append(idle, l)
		}
	}
	return mounted, idle, osfile.IgnoreMissing(err)
}

// layersOf returns the mounted layers of a task.
func (s *Store) layersOf(task string) (all []layer) {
	keys, _ := os.ReadDir(filepath.Join(s.TasksDir(), task)) // most tasks have none
	for _, key := range keys {
		l := layer{store: s, task: task, key: key.Name(), number: s.claimed(task, key.Name())}
		if l.isMounted() {
			all = append(all, l)
		}
	}
	return all
}

// claimed returns the number of the layer that a task has for a key, or 0.
func (s *Store) claimed(task, key string) int {
	text, _ := os.Readlink(filepath.Join(s.TasksDir(), task, key))
	number, _ := strconv.Atoi(text)
	return number
}
