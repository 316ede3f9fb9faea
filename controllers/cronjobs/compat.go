package cronjobs

import (
	"strings"

	v1 "warren.io/warren/apis/v1"
)

// unknownFields lists what the release of a node does not know of a CronJob, or returns "".
func unknownFields(c *v1.CronJob, n *v1.Node) string {
	if n.Status.Version == "" {
		return ""
	}
	return strings.Join(v1.UnsupportedFields(c, v1.EffectiveRelease(n)), ", ")
}
