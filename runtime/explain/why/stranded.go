package why

import (
	"fmt"
	"strings"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/policy"
	"warren.io/warren/runtime/policy/health"
)

func (s *explainer) volumeByName() policy.Volumes {
	return func(name string) (*v1.Volume, bool) {
		volume := health.Get[v1.Volume](&s.Input, name)
		return volume, volume != nil
	}
}

// dataWords returns why a task waits for a node that is down, or that its data is not there any more.
func (s *explainer) dataWords(t *v1.Task) string {
	volumes := s.volumeByName()
	if left := volumes.Departed(t); left != nil {
		return fmt.Sprintf("; its volume %s is on node %s now", left.Metadata.Name, left.Status.Node)
	}
	switch names, paths := volumes.Remaining(t), t.Spec.DataPaths(); {
	case len(names) > 0:
		return "; its data is on that node, in volume " + strings.Join(names, " and ")
	case len(paths) > 0:
		return "; it writes " + strings.Join(paths, " and ") + " on that node"
	case t.Status.ChangedFiles:
		return "; the mounted files that it has changed are on that node"
	}
	return ""
}

// addLostWrites warns of a task that has completed after the copy to which its volume has failed over.
func (s *explainer) addLostWrites(tasks ...*v1.Task) {
	for _, t := range tasks {
		v := s.volumeByName().FailedOver(t)
		if v == nil || t.Status.Phase != v1.TaskComplete {
			continue
		}
		if t.Status.FinishedAt.After(v.Status.Standby.Failover.CopyTime) {
			s.addDetail("volume %s has failed over to a copy from before the end of %s, and may lack what that wrote",
				v.Metadata.Name, t.Metadata.Name)
		}
	}
}
