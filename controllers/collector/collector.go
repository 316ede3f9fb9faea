// Package collector deletes what deleted objects have left. Of services that are deleted together, clients go first.
package collector

import (
	"cmp"
	"context"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/internal/dependencies"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/policy"
)

// Controller is the garbage collector of the engine, with more work items for the orphans that it has had to keep.
type Controller struct{}

// serviceItem and a name are the work item for the tasks and the VIP of a service.
const serviceItem = "service "

func garbageCollector() control.GarbageCollector {
	return control.GarbageCollector{Kinds: v1.Kinds, Delay: delay}
}

// Contract implements control.Controller.
func (Controller) Contract() control.Contract {
	contract := garbageCollector().Contract()
	tasks := control.On(waitingFor)
	for i, in := range contract.Reads {
		if in.Kind == tasks.Kind {
			contract.Reads[i].Items = func(old, new meta.Object) []string {
				return append(in.Items(old, new), tasks.Items(old, new)...)
			}
		}
	}
	return contract
}

// waitingFor returns the items of the services whose orphans may have waited for a change of a task.
func waitingFor(old, new *v1.Task) (items []string) {
	t := cmp.Or(new, old)
	if new == nil || !t.Metadata.Deleted.IsZero() {
		for _, name := range append(v1.ServicesNeededBy(t), t.Spec.Service) {
			items = append(items, serviceItem+name)
		}
		return items
	}
	if old != nil && policy.IsMigrating(old) && !policy.IsMigrating(t) {
		return []string{serviceItem + t.Spec.Service}
	}
	if old != nil && old.Status.Address != t.Status.Address { // it needs a VIP of its own service now
		return []string{serviceItem + t.Spec.Service}
	}
	return nil
}

// Reconcile implements control.Controller.
func (Controller) Reconcile(ctx context.Context, tx *control.Tx, item string) (control.Result, error) {
	name, isService := strings.CutPrefix(item, serviceItem)
	if !isService {
		return garbageCollector().Reconcile(ctx, tx, item)
	}
	reportDeletedMigrations(tx, name)
	var left []meta.Object
	if vip, ok := control.Get[v1.VIP](tx, name); ok {
		if !dependencies.IsOrphan(tx, vip) { // the usual case; a VIP outlasts the tasks that are kept
			return control.Result{}, nil
		}
		left = append(left, vip)
	}
	for _, t := range control.Where[v1.Task](tx, v1.ByService, name) {
		left = append(left, t)
	}
	return garbageCollector().Collect(tx, left), nil
}
