package access

import (
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

// isScraper reports whether the caller has a credential for metrics. Its role includes no other, so whatever does not
// ask this refuses it.
func (c Caller) isScraper() bool { return c.Role == v1.RoleMetrics && c.Credential != "" }

// isMetricsPath needs no clean path: the router answers one with dots by a redirect, which is checked again.
func isMetricsPath(path string) bool { return strings.HasPrefix(path+"/", "/metrics/") }

// CheckMetrics denies the metrics of a service outside the caller's project. Like logs, they are the service's output.
func (c Caller) CheckMetrics(service meta.Object) error {
	if c.Project == "" || c.Role.IsLimited() || c.covers(service) { // a limited user has found it in its view
		return nil
	}
	return c.outsideProject("read the metrics of "+service.Meta().Name, service)
}
