package mounts

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/opencontainers/runtime-spec/specs-go"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/containers/overlays"
	"warren.io/warren/runtime/host/machine/reserve"
)

// Reasons of the events about writable mounts.
const (
	reasonNotWritable    = "NotWritable"
	reasonChangeReplaced = "ChangeReplaced"
)

// ChangesDir has the overlays, in the data and the run directory.
const ChangesDir = "changes"

// Overlays returns what tasks have written to Secrets and Configs.
func (mk *Maker) Overlays() *overlays.Store {
	return &overlays.Store{
		DataDir: filepath.Join(mk.Paths.Data, ChangesDir),
		RunDir:  filepath.Join(mk.Paths.Run, ChangesDir),
	}
}

// maxReplacedFiles is how many files an event names.
const maxReplacedFiles = 8

// overlaysFor returns a store that can mount and release, and a function that reports what this has replaced.
// It makes one event, since only the last message of several would be kept.
func (mk *Maker) overlaysFor(task string) (store *overlays.Store, report func()) {
	var files []string
	store = mk.Overlays()
	store.OnReplaced = func(kept string) {
		mk.Log.Info("another version has replaced what a task wrote", "task", task, "keptIn", kept)
		files = append(files, strings.TrimPrefix(kept, store.DataDir+"/"))
	}
	return store, func() {
		if len(files) == 0 {
			return
		}
		if more := len(files) - maxReplacedFiles; more > 0 {
			files = append(files[:maxReplacedFiles], fmt.Sprintf("and %d more, which its log names", more))
		}
		message := fmt.Sprintf("another version has replaced what a task wrote; node %s keeps that in %s: %s",
			mk.NodeName, store.DataDir, strings.Join(files, ", "))
		mk.Emit(host.Event{Task: task, Warning: true, Reason: reasonChangeReplaced, Message: message})
	}
}

// ReleaseOverlays undoes MakeWritable.
func (mk *Maker) ReleaseOverlays(task string) error {
	store, report := mk.overlaysFor(task)
	defer report()
	return store.Release(task)
}

// MakeWritable puts overlays in the place of the writable Secrets and Configs in a specification. That has made the
// mount points in them already, which would count as changes otherwise.
func (mk *Maker) MakeWritable(t host.Task, spec *specs.Spec) error {
	store, report := mk.overlaysFor(t.Name)
	defer report()
	if err := store.Release(t.Name); err != nil { // of an interrupted attempt
		return err
	}
	for i := range spec.Mounts {
		m := &spec.Mounts[i]
		asksForIt := func(x v1.Mount) bool { return x.Writable && x.Target() == m.Destination }
		if !slices.ContainsFunc(t.Template.Mounts, asksForIt) {
			continue
		}
		if err := mk.mountOverlay(store, t, m); err != nil {
			return fmt.Errorf("make %s writable: %w", m.Destination, err)
		}
	}
	return nil
}

func (mk *Maker) mountOverlay(store *overlays.Store, t host.Task, m *specs.Mount) error {
	lower, err := os.MkdirTemp(mk.Sources.Path(t.Name), "lower")
	if err != nil {
		return err
	}
	files := filepath.Join(lower, overlays.Top)
	if err := os.Rename(m.Source, files); err != nil {
		return err
	}
	key := overlays.Key(t.Service, t.Slot, m.Destination)
	merged, err := store.Mount(t.Name, key, lower)
	switch {
	case err == nil:
		m.Source, m.Options = merged, []string{"rbind", "rprivate", "rw", "nosuid", "nodev"}
	case reserve.IsNoSpace(err), store.MayHaveChanges(key): // on a full disk the caller tries again, with the reserve
		return err
	default: // most tasks only read, and have to start on a disk that takes no overlay, too
		m.Source = files
		message := fmt.Sprintf("%s is read-only: %v", m.Destination, err)
		mk.Emit(host.Event{Task: t.Name, Warning: true, Reason: reasonNotWritable, Message: message})
	}
	return nil
}
