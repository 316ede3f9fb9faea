package kubernetes

import (
	"fmt"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

// noteLackOfPriorities records a node of release 0.2.2 or earlier, which applied the same files without their
// priorities. As a manager it would refuse them now, and in any role it would get no task of a job that has one.
func (k *keeper) noteLackOfPriorities(n *v1.Node) {
	if !v1.Lacks(n, v1.FeatureShortages) {
		return
	}
	k.oldNode = n.Metadata.Name
	if n.Status.Role == v1.RoleManager {
		k.oldManager = n.Metadata.Name
	}
}

// dropPriorities removes the priorities that the cluster cannot honor yet from converted objects.
func (k *keeper) dropPriorities(all []meta.Object) {
	for _, o := range all {
		var priority *int
		obstacle := k.oldNode
		switch o := o.(type) {
		case *v1.Service:
			priority, obstacle = &o.Spec.Priority, k.oldManager
		case *v1.Job:
			priority = &o.Spec.Priority
		case *v1.CronJob:
			priority = &o.Spec.JobTemplate.Priority
		}
		if priority != nil && *priority != 0 && obstacle != "" && isConverted(o) {
			*priority = 0
			k.notes = append(k.notes, fmt.Sprintf("%s gets no priority until the upgrade of node %s is complete", refName(o), obstacle))
		}
	}
}
