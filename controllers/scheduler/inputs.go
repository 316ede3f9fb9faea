package scheduler

import (
	"cmp"
	"maps"
	"slices"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/internal/trigger"
	"warren.io/warren/runtime/control"
)

// runIf returns an input whose changes trigger a run if they matter.
func runIf[R any, P meta.Ptr[R]](matters func(old, new P) bool) control.Input {
	return control.On(func(old, new P) []string {
		if matters(old, new) {
			return control.One(old, new)
		}
		return nil
	})
}

// taskChanged reports whether a task needs a node, or has done something that others may wait for.
func (c Controller) taskChanged(old, new *v1.Task) bool {
	if new == nil || new.Spec.Node == "" {
		return true
	}
	if old == nil { // it came with a node, like the run of a bound CronJob
		return false
	}
	was, is := &old.Status, &new.Status
	ended := !was.Phase.Terminal() && is.Phase.Terminal()
	deleted := old.Metadata.Deleted.IsZero() != new.Metadata.Deleted.IsZero()
	started := was.StartedAt.IsZero() && !is.StartedAt.IsZero()
	becameReady := !was.Ready && is.Ready
	sameDevices := was.Initialized == is.Initialized && slices.Equal(was.Devices, is.Devices)
	switch {
	case deleted && new.Spec.WritesStorage(): // see waitForWriter
		return true
	case started && len(new.Spec.Volumes()) > 0: // a standby needs its images
		return true
	case becameReady && c.Cache != nil && c.Cache.queue.awaitsReadiness:
		return true
	case !sameDevices && new.Spec.HasDevices(): // it gives them back after init containers and between attempts
		return true
	}
	return ended
}

// offersSame reports whether the same tasks fit on two revisions of a node.
func offersSame(x, y *v1.Node) bool {
	a, b := &x.Status, &y.Status
	sameNode := x.Spec == y.Spec && a.State == b.State && v1.SameFeatures(x, y) && v1.SamePlacementAttributes(x, y)
	sameRoom := a.Capacity == b.Capacity && a.DiskFree == b.DiskFree && a.Subnet == b.Subnet
	sameDisks := a.DiskFault == b.DiskFault && a.VolumesFault == b.VolumesFault && v1.SameKept(x, y)
	sameDevices := maps.Equal(a.Devices, b.Devices) && maps.EqualFunc(a.DeviceNames, b.DeviceNames, slices.Equal)
	sameGrants := sameDevices && slices.Equal(a.HostPaths, b.HostPaths)
	return sameNode && sameRoom && sameDisks && sameGrants && slices.Equal(a.Platforms, b.Platforms)
}

// serviceChanged reports whether pending tasks may fit after a change of a service. A new one has no tasks yet.
func serviceChanged(old, new *v1.Service) bool {
	if old == nil || new == nil {
		return old != nil
	}
	a, b := &old.Spec, &new.Spec
	samePorts := slices.Equal(a.Ports, b.Ports) && slices.Equal(a.NodePorts, b.NodePorts)
	sameRules := a.Placement.Equal(b.Placement) && a.Priority == b.Priority
	sameLoss := a.NodeLoss == b.NodeLoss || a.NodeLoss != nil && b.NodeLoss != nil && *a.NodeLoss == *b.NodeLoss
	sameWaits := sameLoss && slices.Equal(jobsAwaitedBy(old), jobsAwaitedBy(new))
	return !samePorts || !sameRules || !sameWaits
}

func jobChanged(old, new *v1.Job) bool {
	return old != nil && new != nil && !old.Spec.Placement.Equal(new.Spec.Placement)
}

func moveRequested(old, new *v1.VolumeOperation) bool {
	kind := cmp.Or(new, old).Spec.Type
	return kind == v1.OperationMove || kind == v1.OperationPromote
}

// bindingChanged reports whether a CronJob may need volumes on a node.
func bindingChanged(old, new *v1.CronJob) bool {
	if new == nil || new.Status.Binding.Node == "" {
		return false
	}
	return old == nil || !trigger.SameGeneration(old, new) || old.Status.Binding.Turn != new.Status.Binding.Turn
}
