// Package dependencies has the rules for services that depend on others: who waits for a migration, and who stops first.
package dependencies

import (
	"slices"
	"strings"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/policy"
)

// This file finds the services that wait for a job or a one-shot service, and the migrations that they have
// left behind.

// Clients returns the services that wait for the completion of a job or a service, also through jobs, sorted.
func Clients(tx *control.Tx, workload meta.Key) (names []string) {
	reached := []meta.Key{workload}
	for i := 0; i < len(reached); i++ {
		key := reached[i]
		awaits := func(on v1.Dependency) bool { return on.Key() == key && on.Condition == v1.DependsCompleted }
		for _, svc := range control.Where[v1.Service](tx, v1.BySource, key.String()) {
			if slices.ContainsFunc(svc.Spec.DependsOn, awaits) {
				names = append(names, svc.Metadata.Name)
			}
		}
		for _, j := range control.Where[v1.Job](tx, v1.BySource, key.String()) {
			if slices.ContainsFunc(j.Spec.DependsOn, awaits) && !slices.Contains(reached, j.Key()) {
				reached = append(reached, j.Key())
			}
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// MarkMigration makes a task a migration, if it has clients.
func MarkMigration(t *v1.Task, clients []string) {
	if len(clients) > 0 {
		t.Metadata.Annotate(v1.AnnotationAwaitedBy, strings.Join(clients, ","))
	}
}

// WasInterrupted reports whether the process of a migration has not ended by itself. Its exit code means nothing then.
// removes is set if the caller is about to delete the task.
func WasInterrupted(t *v1.Task, removes bool) bool {
	st := &t.Status
	if !policy.IsMigration(t) || st.Phase == v1.TaskComplete {
		return false
	}
	isRemoved := removes || !t.Metadata.Deleted.IsZero()
	wasEnded := st.ExitReason != "" && st.ExitReason != policy.ReasonExited
	return wasEnded || isRemoved && st.PID != 0
}

// DescribeInterruption returns the message about an interrupted migration.
func DescribeInterruption(t *v1.Task) string {
	return "migration " + t.Metadata.Name + " was interrupted, and may have done only part of its work"
}

// mayRun reports whether a migration may have a process on a node that will report its end.
func mayRun(tx *control.Tx, t *v1.Task) bool {
	// The report of a start may be on its way. One that waits for its image or its data has a reason.
	mayHaveBegun := !t.Status.Phase.Terminal() && (t.Status.Reason == "" || !t.Metadata.Deleted.IsZero())
	if !policy.IsMigration(t) || t.Status.PID == 0 && !mayHaveBegun {
		return false
	}
	n, ok := control.Get[v1.Node](tx, t.Spec.Node)
	return ok && n.Status.State != v1.NodeDown
}

// RecheckInterval is how often to ask Superseded again. No index leads from a migration to the next one.
const RecheckInterval = 5 * time.Second

// Superseded returns a running migration that one of some services has waited for and no longer does, or nil. That may
// have been under another name. Their next migration must not run beside it.
func Superseded(tx *control.Tx, clients []string) *v1.Task {
	if len(clients) == 0 {
		return nil
	}
	for _, t := range control.Where[v1.Task](tx, v1.ByAwaitedEnd, "") {
		isAtWork := policy.IsMigrating(t) || mayRun(tx, t)
		if !isAtWork || policy.IsStranded(tx, t) {
			continue
		}
		var present []string
		if !IsOrphan(tx, t) {
			present = Clients(tx, v1.WorkloadOf(t))
		}
		for name := range strings.SplitSeq(t.Metadata.Annotations[v1.AnnotationAwaitedBy], ",") {
			if slices.Contains(clients, name) && !slices.Contains(present, name) {
				return t
			}
			if len(present) == 0 && mayBeRenamed(tx, name, clients, t) {
				return t
			}
		}
	}
	return nil
}

// mayBeRenamed reports whether a client of a migration is gone, and one of some services has come since that began.
func mayBeRenamed(tx *control.Tx, client string, services []string, t *v1.Task) bool {
	if _, exists := control.Get[v1.Service](tx, client); exists {
		return false
	}
	return slices.ContainsFunc(services, func(name string) bool {
		svc, ok := control.Get[v1.Service](tx, name)
		return ok && svc.Metadata.UID > t.Metadata.UID
	})
}

// MovedOn returns a service that has waited for some tasks of a migration, and still waits for a migration, or "". If
// that is another one, the earlier one must not run again: it would do so beside or after its successor.
func MovedOn(tx *control.Tx, tasks []*v1.Task) string {
	isMigration := func(on v1.Dependency) bool { return on.Condition == v1.DependsCompleted }
	for _, t := range tasks {
		for name := range strings.SplitSeq(t.Metadata.Annotations[v1.AnnotationAwaitedBy], ",") {
			if svc, ok := control.Get[v1.Service](tx, name); ok && slices.ContainsFunc(svc.Spec.DependsOn, isMigration) {
				return name
			}
		}
	}
	return ""
}
