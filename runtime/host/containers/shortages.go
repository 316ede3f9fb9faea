package containers

import (
	"context"
	"encoding/json"
	"slices"
	"strings"

	"github.com/go-logr/logr"
	"github.com/opencontainers/runtime-spec/specs-go"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/containers/layout"
	"warren.io/warren/runtime/host/containers/mounts"
	"warren.io/warren/runtime/host/machine/eviction"
	"warren.io/warren/runtime/host/machine/reserve"
)

func (h *Host) newShortages() *eviction.Supervisor {
	return eviction.New(h.ctx, eviction.Config{
		Paths: h.paths, Groups: h.groups, Support: h.support, Log: h.log, Tasks: h.list, Off: h.cfg.EvictionOff,
		StopSettings: h.stopSettings, FreeReserve: h.cfg.FreeReserve,
		OnEvent: h.emit, OnChange: h.cfg.OnChange, OnShortage: h.cfg.OnShortage,
		Reclaim: func(dir string) {
			h.TriggerGC()
			h.volumes.FreeBaselines(dir)
		},
	})
}

// Shortages returns what is running out, or just has.
func (h *Host) Shortages() []v1.Shortage { return h.short.Shortages() }

// SpareMemory returns the bytes that tasks can take without causing a shortage.
func (h *Host) SpareMemory() (bytes int64, known bool) { return h.short.SpareMemory() }

// UsedMemory returns the bytes that the end of a container would free.
func (h *Host) UsedMemory(container string) int64 { return h.short.UsedMemory(container) }

// writableDirs returns where a running attempt can write. It asks containerd, since the desired state may be unknown.
func (h *Host) writableDirs(ctx context.Context, s host.State, snapshot string, changed bool) (all []eviction.Dir) {
	upper, _ := h.roots.UpperDirs(ctx, snapshot) // it may have ended already
	for _, dir := range upper {
		root := eviction.Dir{Path: dir, IsRoot: true}
		if strings.HasPrefix(snapshot, mounts.PooledRootPrefix) {
			root.Reuse = " " + s.StartedAt.String()
		}
		all = append(all, root)
	}
	for _, dir := range h.mounts.Overlays().UpperDirs(s.Name) {
		all = append(all, eviction.Dir{Path: dir, Lasts: changed})
	}
	for _, m := range h.mountsOf(ctx, s.Name) {
		isOurs := layout.IsBelow(m.Source, h.paths.Run) && !layout.IsBelow(m.Source, h.paths.Data)
		hasAllTasks := layout.IsBelow(h.paths.Data, m.Source) // as the root directory of an agent for monitoring has
		if m.Type == "bind" && slices.Contains(m.Options, "rw") && !isOurs && !hasAllTasks {
			all = append(all, eviction.Dir{Path: m.Source, Lasts: !layout.IsBelow(m.Source, h.paths.EmptyDirs)})
		}
	}
	return all
}

func (h *Host) mountsOf(ctx context.Context, container string) []specs.Mount {
	var spec struct{ Mounts []specs.Mount }
	if c, err := h.client.ContainerService().Get(ctx, container); err == nil && c.Spec != nil {
		_ = json.Unmarshal(c.Spec.GetValue(), &spec) // we have written it
	}
	return spec.Mounts
}

// Freezer returns a function that calls work while all tasks of the node with a data directory are frozen.
// No host has to be open.
func Freezer(dataDir string, log logr.Logger) func(ctx context.Context, work func(context.Context) error) error {
	return reserve.TaskFreezer(InstanceOf(dataDir), log)
}

// SetEvictionOff replaces Config.EvictionOff, also for running tasks.
func (h *Host) SetEvictionOff(off bool) { h.short.SetOff(off) }
