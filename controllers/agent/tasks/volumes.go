package tasks

import (
	"cmp"
	"fmt"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/agent/internal/taskdata"
	"warren.io/warren/controllers/internal/trigger"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/policy/composename"
	"warren.io/warren/runtime/policy/provenance"
)

// sameVolume ignores the reports of this node, except for its finalizer and the first one that there is data.
func sameVolume(a, b *v1.Volume) bool {
	return a.Spec == b.Spec && a.Status.Node == b.Status.Node && a.Status.Made == b.Status.Made && v1.SameMove(a, b) &&
		awaitsFinalizer(a) == awaitsFinalizer(b) && provenance.SameProof(a, b)
}

// awaitsFinalizer reports whether a new volume would still go at once if it were deleted. What a task wrote to it would then not be kept
// for the next volume of its name.
func awaitsFinalizer(v *v1.Volume) bool { return !v.Status.Made && len(v.Metadata.Finalizers) == 0 }

// processes are the running processes on this machine.
type processes struct {
	of map[string]bool
	// stray is a container whose task is not in the store. Nobody knows what it writes.
	stray string
}

func processesOf(all []*v1.Task, seen []host.State) processes {
	p, uids := processes{of: map[string]bool{}}, make(map[string]int64, len(all))
	for _, t := range all {
		uids[t.Metadata.Name] = t.Metadata.UID
	}
	for i := range seen {
		s := &seen[i]
		if s.Phase != host.Creating && s.Phase != host.Running && s.Phase != host.Stopping {
			continue
		}
		if task := cmp.Or(s.Within, s.Name); uids[task] == s.UID {
			p.of[task] = true
		} else {
			p.stray = s.Name
		}
	}
	return p
}

// addVolumes adds the volumes of a task. While a volume is missing, or another task is the single writer of one, there is no further
// attempt; only the image is pulled.
func (c *Controller) addVolumes(tx *control.Tx, t *v1.Task, s *host.State, all []*v1.Task, running processes, d *decision) {
	mounts := t.Spec.Volumes()
	if d.checkWriter(t, s); !d.wanted || len(mounts) == 0 {
		return
	}
	reason, wait := "", ""
	for _, name := range meta.SortedKeys(mounts) {
		v, ok := control.Get[v1.Volume](tx, name)
		if !ok || v.Status.Node != c.Node {
			reason, wait = v1.ReasonUndelivered, fmt.Sprintf("waits for volume %s, which is not on this node", name)
			break
		}
		if awaitsFinalizer(v) && wait == "" {
			reason, wait = v1.ReasonPrepared, fmt.Sprintf("waits until this node has reported volume %s", name)
		}
		if v1.MoveStopsTasks(v) {
			reason, wait = v1.ReasonUndelivered, fmt.Sprintf("waits for volume %s, which is on its way to node %s", name, v.Status.Move.To)
		}
		if why := v1.StepReason(v); why != "" {
			reason, wait = v1.ReasonUndelivered, fmt.Sprintf("waits for volume %s, which %s", name, why)
		}
		volume := taskdata.HostVolume(v)
		volume.Pooled = !v.Status.Made && taskdata.IsPooled(v)
		volume.Owner, volume.Mode = v.Spec.Owner, v.Spec.Mode
		d.want.Volumes = append(d.want.Volumes, volume)
		if !mounts[name] || v.Spec.Access != v1.SingleWriter {
			continue
		}
		if other := writer(t, name, all, running); other != "" {
			reason, wait = v1.ReasonPrepared, fmt.Sprintf("waits until %s has stopped, which writes volume %s", other, name)
		} else if running.stray != "" {
			reason, wait = v1.ReasonPrepared, strayMessage(running.stray, "volume "+name)
		}
	}
	attempt := attemptOf(s)
	if wait == "" || d.status.Phase.Terminal() || d.want.Attempt <= attempt && attempt > 0 {
		return
	}
	d.after = trigger.Sooner(d.after, pollInterval)
	if d.want.Attempt = attempt; d.status.Reason == v1.ReasonPrepared || reason != v1.ReasonPrepared && !lacksImage(d.status.Reason) {
		d.status.Reason, d.status.Message = reason, wait
	}
}

// pollInterval is for changes that do not trigger a run, like reports of this controller.
const pollInterval = 5 * time.Second

// writer returns the task that has to stop before t may write a volume: an older one, or one with a running process.
func writer(t *v1.Task, volume string, all []*v1.Task, running processes) string {
	for _, x := range all {
		competes := x != t && x.Spec.Volumes()[volume] && !composename.WritesBeside(x, t)
		goesFirst := !x.Status.Phase.Terminal() && before(x, t) || running.of[x.Metadata.Name]
		if competes && goesFirst {
			return x.Metadata.Name
		}
	}
	return ""
}

// before orders tasks by age. Tasks of the same commit are ordered by name.
func before(a, b *v1.Task) bool {
	return cmp.Or(cmp.Compare(a.Metadata.UID, b.Metadata.UID), cmp.Compare(a.Metadata.Name, b.Metadata.Name)) < 0
}
