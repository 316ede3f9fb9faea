package routing

import (
	"strings"

	v1 "warren.io/warren/apis/v1"
)

// AnnotationClosedHosts on the Cluster has the hosts that a page for sites has had, with commas between them. Browsers
// keep keys for those that only the relay can revoke, and that need not expire. So nothing but a page is served there
// until an admin removes the host.
const AnnotationClosedHosts = "warren.io/closed-hosts"

// ClosedHosts returns the hosts in that annotation of the Cluster, which may be nil.
func ClosedHosts(c *v1.Cluster) []string {
	if c == nil {
		return nil
	}
	return strings.Fields(strings.ReplaceAll(c.Metadata.Annotations[AnnotationClosedHosts], ",", " "))
}
