package dependencies

import (
	"slices"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/policy"
)

// This file decides how long the tasks and the VIP of a deleted service stay for clients that are stopping.

// stopMargin is what a node may need beyond a grace period to learn of a deletion, kill the task and report that.
const stopMargin = 15 * time.Second

// StopDelay returns 0 if an object whose owner is gone may be deleted, and otherwise when to ask again at the latest.
func StopDelay(tx *control.Tx, orphan meta.Object) time.Duration {
	switch o := orphan.(type) {
	case *v1.Task:
		return taskDelay(tx, o)
	case *v1.VIP:
		return vipDelay(tx, o)
	}
	return 0
}

// taskDelay keeps a running migration, and a task while a client of its service is on its way out. Clients that stay do not count. A task that
// has completed is kept, too: it may be the link between a client and a database.
func taskDelay(tx *control.Tx, t *v1.Task) time.Duration {
	hasVolumes := policy.VolumesOf(tx).Departed(t) == nil // after a failover, its work is lost anyway
	if hasVolumes && !policy.GateOf(tx).MayStop(t, policy.Dismissal).Passes() {
		return stopMargin
	}
	if t.Status.StartedAt.IsZero() && !t.Status.Phase.Terminal() {
		return 0
	}
	service := meta.Key{Kind: v1.ServiceKind.Name, Name: t.Spec.Service}
	for _, client := range control.Where[v1.Task](tx, v1.BySource, service.String()) {
		if left := untilStopped(tx, client); left > 0 {
			return left
		}
		awaitsTurn := client.Metadata.Deleted.IsZero() && IsOrphan(tx, client)
		// Services that were deleted at different times can form a cycle.
		if awaitsTurn && !needs(tx, t.Spec.Service, client.Spec.Service) {
			return stopMargin
		}
	}
	return 0
}

// vipDelay keeps a VIP for the tasks that are kept. It also stays for those that are stopping, since it makes them
// members of their networks, but not once a new service of that name needs a VIP.
func vipDelay(tx *control.Tx, vip *v1.VIP) (delay time.Duration) {
	hasSuccessor := false
	for _, t := range control.Where[v1.Task](tx, v1.ByService, vip.Metadata.Name) {
		switch {
		case t.Metadata.Owner != vip.Metadata.Owner:
			hasSuccessor = hasSuccessor || t.Status.Address != "" && t.Metadata.Deleted.IsZero()
		case !t.Metadata.Deleted.IsZero():
			delay = max(delay, untilStopped(tx, t))
		case taskDelay(tx, t) > 0:
			return stopMargin
		default: // it is about to be deleted
			delay = max(delay, stopMargin)
		}
	}
	if hasSuccessor || len(vip.Spec.Networks) == 0 {
		return 0
	}
	return delay
}

// untilStopped returns how long a deleted task may still take to stop, or 0 if it is not worth waiting for.
func untilStopped(tx *control.Tx, t *v1.Task) time.Duration {
	if t.Metadata.Deleted.IsZero() || t.Status.Phase != v1.TaskRunning || t.Spec.StopGracePeriod == nil {
		return 0
	}
	if n, ok := control.Get[v1.Node](tx, t.Spec.Node); !ok || n.Status.State == v1.NodeDown {
		return 0
	}
	grace := time.Duration(*t.Spec.StopGracePeriod)
	if len(t.Spec.Sidecars) > 0 { // they stop after the task
		grace *= 2
	}
	elapsed := tx.Now().Sub(t.Metadata.Deleted).Abs() // the clock may have been set back
	return max(grace+stopMargin-elapsed, 0)
}

// IsOrphan reports whether the service or job of a task or VIP is gone, or about to go.
func IsOrphan(tx *control.Tx, o meta.Object) bool {
	switch o.Meta().Owner.Kind {
	case v1.ServiceKind.Name:
		return ownerGoes[v1.Service](tx, o)
	case v1.JobKind.Name:
		return ownerGoes[v1.Job](tx, o)
	case v1.CronJobKind.Name:
		return ownerGoes[v1.CronJob](tx, o)
	}
	return false
}

func ownerGoes[R any, P meta.Ptr[R]](tx *control.Tx, o meta.Object) bool {
	owner, ok := control.Get[R, P](tx, o.Meta().Owner.Name)
	if !ok || owner.Meta().UID != o.Meta().Owner.UID {
		return true
	}
	return !owner.Meta().Deleted.IsZero() || IsOrphan(tx, owner)
}

// needs reports whether the tasks of a service depend on another service, directly or not.
func needs(tx *control.Tx, service, other string) bool {
	reached := []string{service}
	for i := 0; i < len(reached); i++ {
		for _, t := range control.Where[v1.Task](tx, v1.ByService, reached[i]) {
			for _, name := range v1.ServicesNeededBy(t) {
				if !slices.Contains(reached, name) {
					reached = append(reached, name)
				}
			}
		}
	}
	return slices.Contains(reached, other)
}
