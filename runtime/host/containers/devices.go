package containers

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/containerd/containerd/v2/core/containers"
	"github.com/opencontainers/runtime-spec/specs-go"
	"golang.org/x/sys/unix"

	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/machine/cgroups"
	"warren.io/warren/runtime/host/machine/devices"
	"warren.io/warren/runtime/host/machine/proc"
	"warren.io/warren/runtime/internal/delay"
)

const (
	reasonDeviceMissing = "DeviceMissing"
	deviceRetryInterval = 5 * time.Second
)

// hotplug is what a worker knows about the devices in its running container.
type hotplug struct {
	isHeld    bool // the pool knows that the container has them
	isRead    bool // the next two are known
	nodes     []specs.LinuxDevice
	uncertain bool // the container may have other nodes and rules, so they have to be set
	retry     *time.Timer
}

func (w *worker) allocateDevices() (err error) {
	pool, requests := w.h.cfg.Devices, w.life.Task.Template.Devices
	if len(requests) == 0 {
		return nil
	}
	w.devices, err = pool.Allocate(w.name, requests, w.h.namedDevices(w.name)...)
	for _, d := range w.devices {
		w.life.Devices = append(w.life.Devices, d.ID)
	}
	w.life.HeldDevices, w.hotplug.isHeld = pool.Held(w.name), true
	return err
}

func (w *worker) releaseDevices() error {
	w.h.cfg.Devices.Release(w.name)
	return nil
}

// adoptDevices gives a running container the devices that were plugged in again, and takes those away that are gone.
func (w *worker) adoptDevices() {
	if !w.hotplug.isHeld && w.life.Result == "" {
		w.hotplug.isHeld = true
		w.h.cfg.Devices.Hold(w.name, w.life.Devices, w.life.HeldDevices...)
	}
	want := w.desired()
	if want == nil || w.exit == nil || len(w.life.Devices) == 0 {
		return
	}
	w.h.deviceWatch.Do(func() { w.h.background.Go(w.h.watchDevices) })
	now, err := w.updateDevices(want)
	exited := err != nil && proc.Stat(w.life.PID).PID == 0
	if exited || w.h.ctx.Err() != nil {
		return
	}
	if err != nil {
		now.Problems = append(now.Problems, "its devices cannot be updated: "+err.Error())
	}
	if w.hotplug.retry != nil {
		w.hotplug.retry.Stop()
	}
	if err != nil || now.Contested {
		w.hotplug.retry = time.AfterFunc(deviceRetryInterval, w.notify)
	}
	w.setProblem(&w.deviceProblem, strings.Join(now.Problems, "; "))
}

func (w *worker) updateDevices(want *host.Task) (now devices.Plugged, err error) {
	stored, err := w.h.client.ContainerService().Get(w.h.ctx, w.name)
	if err != nil {
		return now, err
	}
	var spec specs.Spec
	if err := json.Unmarshal(stored.Spec.GetValue(), &spec); err != nil {
		return now, err
	}
	state := &w.hotplug
	if !state.isRead {
		state.isRead, state.nodes = true, spec.Linux.Devices
		state.uncertain = len(w.life.Replugged) > 0
	}
	now = w.h.cfg.Devices.Follow(w.h.ctx, devices.Container{
		Name: w.name, Requests: want.Template.Devices, Spec: &spec, Started: w.life.Started, Sources: w.life.Replugged,
		Seen: w.seenDevices(),
	})
	if len(now.IDs) == 0 {
		return now, nil
	}
	outdated := state.uncertain || !devices.SameNodes(state.nodes, now.Nodes)
	w.recordDevices(stored, now, outdated) // first, so that a restarted node finishes the change
	if !outdated {
		return now, nil
	}
	state.uncertain = true
	if err := w.plug(&spec, now); err != nil {
		return now, err
	}
	state.nodes, state.uncertain = now.Nodes, false
	w.h.log.Info("updated the devices of a running task", "task", w.name, "devices", now.IDs, "problems", now.Problems)
	return now, nil
}

// recordDevices stores what a container holds, if that has changed. A bad disk does not keep a device from its task.
func (w *worker) recordDevices(stored containers.Container, now devices.Plugged, outdated bool) {
	held := w.h.cfg.Devices.Held(w.name)
	moved := outdated || !slices.Equal(w.life.Devices, now.IDs)
	newSources := moved && !slices.Equal(w.life.Replugged, now.Sources)
	if !newSources && slices.Equal(w.life.HeldDevices, held) && maps.Equal(w.seenDevices(), now.Seen) {
		return
	}
	if newSources {
		w.life.Replugged = now.Sources
	}
	w.life.Devices, w.life.HeldDevices = now.IDs, held
	seen, _ := json.Marshal(now.Seen) // these are plain values
	w.life.SeenDevices = string(seen)
	stored.Labels = w.life.Labels(stored.Labels)
	_, err := w.h.client.ContainerService().Update(w.h.ctx, stored, "labels")
	if err = errors.Join(err, w.h.copyRecord(stored)); err != nil {
		w.h.log.Error(err, "cannot store which devices a task has", "task", w.name)
	}
	w.h.notifyDeviceUsers() // another task's device may have a number that this one has just released
}

func (w *worker) plug(spec *specs.Spec, now devices.Plugged) error {
	dirs, err := cgroups.Dirs(w.h.groups.Group(w.name))
	if err != nil {
		return err
	}
	// A task with devices has its own shim, which runs in the bundle, wherever containerd keeps that.
	rootfs := fmt.Sprintf("/proc/%d/cwd/%s", proc.Stat(w.life.PID).PPID, spec.Root.Path)
	target := devices.Target{Spec: spec, Cgroups: dirs, Rootfs: rootfs, OpenRoot: w.openRoot}
	return target.Update(w.hotplug.nodes, now)
}

func (w *worker) openRoot() (int, error) {
	root, err := w.h.exec.OpenFile(host.State{Name: w.name, PID: w.life.PID}, "/", unix.O_DIRECTORY)
	if errors.Is(err, host.ErrNotRunning) { // this is reported only if the process still exists
		return -1, errors.New("its program has left its cgroup or ended its main thread; restart the task")
	}
	return root, err
}

func (w *worker) seenDevices() (seen map[string]devices.Sighting) {
	_ = json.Unmarshal([]byte(w.life.SeenDevices), &seen) // it is empty until the first look
	return seen
}

func (h *Host) watchDevices() {
	for failures := 0; ; failures++ {
		err := h.cfg.Devices.Watch(h.ctx, h.notifyDeviceUsers)
		if !delay.Sleep(h.ctx, deviceRetryInterval) {
			return
		}
		if failures == 0 {
			h.log.Error(err, "cannot watch devices; polling them instead", "interval", deviceRetryInterval.String())
		}
		h.notifyDeviceUsers()
	}
}

func (t *table) notifyDeviceUsers() {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, w := range t.workers {
		if w.state.Phase == host.Running && len(w.state.Devices) > 0 {
			w.notify()
		}
	}
}
