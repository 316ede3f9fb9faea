package resource

import (
	"strings"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/policy/composename"
)

// Profiles returns those that the Compose file of a service gives it.
func Profiles(s *v1.Service) []string {
	return strings.Fields(s.Metadata.Annotations[composename.AnnotationProfiles])
}

// MayBeTool reports whether a service may be one that runs only on request, such as the reset of a database: it has a
// profile, and does not run. If its profiles are unknown, it is enough that it has completed.
func MayBeTool(s *v1.Service) bool {
	if s.Status.Ready+s.Status.Unready > 0 {
		return false
	}
	return len(Profiles(s)) > 0 || composename.LacksOrigin(s) && s.Status.Completed > 0
}
