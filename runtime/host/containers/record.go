package containers

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/containerd/containerd/api/types/runc/options"
	"github.com/containerd/containerd/v2/core/containers"
	"github.com/containerd/errdefs"
	"github.com/containerd/typeurl/v2"
	"github.com/opencontainers/runtime-spec/specs-go"

	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/containers/lifecycle"
	"warren.io/warren/runtime/host/images"
	"warren.io/warren/runtime/internal/osfile"
)

// putContainer writes the container's record. That of an earlier attempt is changed in place, so that there is always one.
func (w *worker) putContainer(ctx context.Context, want host.Task, image string, spec *specs.Spec) error {
	data, err := typeurl.MarshalAny(spec)
	if err != nil {
		return fmt.Errorf("write specification: %w", err)
	}
	runc, err := typeurl.MarshalAny(&options.Options{BinaryName: w.h.programs.Runc, Root: w.h.paths.Runc, ShimCgroup: w.h.shims.Group()})
	if err != nil {
		return fmt.Errorf("write runtime options: %w", err)
	}
	next := containers.Container{
		ID: w.name, Image: image, Labels: w.life.Labels(want.Labels), Spec: data, Snapshotter: images.Snapshotter, SnapshotKey: w.h.roots.Key(w.root()),
		Runtime: containers.RuntimeInfo{Name: w.h.programs.Shim, Options: runc},
	}
	if err := w.h.copyRecord(next); err != nil {
		return fmt.Errorf("copy the container's record: %w", err)
	}
	store := w.h.client.ContainerService()
	if old, err := store.Get(ctx, w.name); err == nil {
		same := old.Runtime.Name == next.Runtime.Name && old.Snapshotter == next.Snapshotter
		if same && old.Runtime.Options != nil && bytes.Equal(old.Runtime.Options.GetValue(), runc.GetValue()) {
			if _, err := store.Update(ctx, next, "labels", "spec", "image", "snapshotkey"); err != nil {
				return fmt.Errorf("change container: %w", err)
			}
			return nil
		}
		// It names other programs, or has only the result of an attempt that did not get this far.
		if err := store.Delete(ctx, w.name); err != nil {
			return fmt.Errorf("remove container of an earlier attempt: %w", err)
		}
	}
	if _, err = store.Create(ctx, next); err != nil {
		return fmt.Errorf("create container: %w", err)
	}
	return nil
}

// resultTimeout is how long the disk may delay the news that a process has ended.
const resultTimeout = time.Second

// Store implements lifecycle.Driver.
func (w *worker) Store() error {
	if w.life.Result == "" { // the stop signal must not wait for the disk, which the task may be flooding
		return w.h.writeStopCause(w.name, w.life.Attempt, w.life.Outcome)
	}
	state := w.life.ResultState()
	publish := sync.OnceFunc(func() { w.publish(state) })
	defer publish() // it waits for the timer's call, which must not overwrite a later state
	defer time.AfterFunc(resultTimeout, publish).Stop()
	return w.storeLabels()
}

// stopFile returns the file in the run directory that has the cause of a stop.
func (e *env) stopFile(name string) string { return filepath.Join(e.paths.TaskFiles(name), "stopping") }

func (e *env) writeStopCause(name string, attempt int, cause lifecycle.Outcome) error {
	return os.WriteFile(e.stopFile(name), fmt.Appendf(nil, "%d\n%s\n%s", attempt, cause.Reason, cause.Message), 0o600)
}

// readStopCause completes an adopted record, if the file is about its attempt.
func (w *worker) readStopCause() {
	text, _ := os.ReadFile(w.h.stopFile(w.name)) // most containers have none
	if cause, ok := strings.CutPrefix(string(text), fmt.Sprintln(w.life.Attempt)); ok && w.life.Result == "" {
		w.life.Reason, w.life.Message, _ = strings.Cut(cause, "\n")
	}
}

// storeLabels writes the record. If there is no container, it makes one that has nothing else.
func (w *worker) storeLabels() error {
	r := w.life.Record
	ctx, cancel := w.h.cleanupContext()
	defer cancel()
	store := w.h.client.ContainerService()
	c, err := store.Get(ctx, w.name)
	if w.life.Task != nil && !sameAttempt(c.Labels, r) {
		c.Labels = w.life.Task.Labels
	}
	c.Labels = r.Labels(c.Labels)
	if err == nil {
		_, err = store.Update(ctx, c, "labels")
	} else if errdefs.IsNotFound(err) {
		c.ID, c.Runtime.Name = w.name, w.h.programs.Shim
		c.Spec, _ = typeurl.MarshalAny(&specs.Spec{}) // Create refuses a container without one
		_, err = store.Create(ctx, c)
	}
	return err
}

func sameAttempt(labels map[string]string, r lifecycle.Record) bool {
	stored, err := lifecycle.ReadRecord(labels)
	return err == nil && stored.UID == r.UID && stored.Attempt == r.Attempt
}

// copiedRecord returns the record of a container from its copy in the run directory, or else the defaults.
func (e *env) copiedRecord(name string) lifecycle.Record {
	var kept recordCopy
	_ = osfile.ReadJSON(e.paths.RecordCopy(name), &kept)
	r, _ := lifecycle.ReadRecord(kept.Labels)
	return r
}
