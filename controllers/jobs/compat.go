package jobs

import (
	"fmt"

	v1 "warren.io/warren/apis/v1"
)

// oldManager names a manager of an earlier release, or returns "". As the leader it would delete tasks whose owner it does not know.
func oldManager(nodes []*v1.Node) string {
	if old := v1.ManagerLacking(nodes, v1.FeatureJobs); old != nil {
		return fmt.Sprintf("manager %s runs an earlier release; upgrade it: warrenctl help upgrade", old.Metadata.Name)
	}
	return ""
}
