package containers

import (
	"context"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"slices"

	"github.com/containerd/containerd/api/types/runc/options"
	"github.com/containerd/containerd/v2/core/containers"
	"github.com/containerd/typeurl/v2"
	"github.com/opencontainers/runtime-spec/specs-go"

	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/containers/lifecycle"
	"warren.io/warren/runtime/host/containers/repair"
	"warren.io/warren/runtime/host/images"
	"warren.io/warren/runtime/internal/osfile"
)

// repairDatabases rebuilds databases that containerd cannot open. What cannot be repaired now is tried again at the next start.
func (h *Host) repairDatabases(ctx context.Context) error {
	s := repair.Store{Root: h.paths.ContainerdRoot, Namespace: h.namespace, Running: h.runningContainers, End: h.shims.KillAll}
	found, err := s.Databases(ctx)
	if err != nil || found == "" {
		return err
	}
	h.log.Info("containerd's databases were damaged and have been rebuilt", "cause", found)
	h.emit(host.Event{Warning: true, Reason: host.ReasonDatabaseRepaired,
		Message: found + "It was rebuilt from the images and tasks that are there. The disk or the power may have failed. See the kernel's log: journalctl -k"})
	return nil
}

// recordCopy is a copy of a container's record in the run directory, which is in memory. It helps if containerd's database is lost while the task runs.
// The specification is in the bundle of the shim.
type recordCopy struct {
	Image, SnapshotKey string
	Labels             map[string]string
}

func (e *env) copyRecord(c containers.Container) error {
	data, err := json.Marshal(recordCopy{c.Image, c.SnapshotKey, c.Labels})
	if err != nil {
		return err
	}
	return os.WriteFile(e.paths.RecordCopy(c.ID), data, 0o600)
}

// runningContainers returns the containers that have a shim and a copy of their record. The others are ended and started again.
func (h *Host) runningContainers() (all []containers.Container) {
	for _, p := range h.shims.Running() {
		if c, err := h.readRecordCopy(p.Task, p.Exe); err == nil {
			all = append(all, c)
		}
	}
	return all
}

func (h *Host) readRecordCopy(id, shim string) (c containers.Container, err error) {
	var kept recordCopy
	var spec specs.Spec
	bundle := h.shims.Bundles(id)[0]
	for path, into := range map[string]any{h.paths.RecordCopy(id): &kept, filepath.Join(bundle, "config.json"): &spec} {
		if err := osfile.ReadJSON(path, into); err != nil {
			return c, err
		}
	}
	c = containers.Container{ID: id, Image: kept.Image, Labels: kept.Labels, Snapshotter: images.Snapshotter, SnapshotKey: kept.SnapshotKey}
	c.Runtime.Name = shim
	c.Runtime.Options, err = typeurl.MarshalAny(&options.Options{BinaryName: h.programs.Runc, Root: h.paths.Runc})
	if err == nil {
		c.Spec, err = typeurl.MarshalAny(&spec)
	}
	return c, err
}

// reconcileRecords compares containerd's records with the tasks that run. A database that has lost its last change, which bbolt ignores silently, gets
// it back from the copy. A task without either is ended: nobody could stop it, and its successor would not start.
func (h *Host) reconcileRecords(ctx context.Context, all []containers.Container) ([]containers.Container, error) {
	known := map[string]map[string]string{}
	for _, c := range all {
		known[c.ID] = c.Labels
	}
	store := h.client.ContainerService()
	var errs []error
	for _, p := range h.shims.Running() {
		id := p.Task
		labels, there := known[id]
		c, err := h.readRecordCopy(id, p.Exe)
		if err == nil {
			_, err = h.client.SnapshotService(images.Snapshotter).Stat(ctx, c.SnapshotKey)
		}
		rec, broken := lifecycle.ReadRecord(c.Labels)
		switch {
		case there && (err != nil || broken != nil || sameAttempt(labels, rec)):
			continue
		case err != nil || broken != nil:
			h.log.Info("stopping a task that has no record", "task", id)
			errs = append(errs, h.shims.ForceRemove(id))
			continue
		case there:
			errs = append(errs, store.Delete(ctx, id))
			all = slices.DeleteFunc(all, func(old containers.Container) bool { return old.ID == id })
		}
		c, err = store.Create(ctx, c)
		all, errs = append(all, c), append(errs, err)
	}
	return all, errors.Join(errs...)
}
