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
// profile, and does not run. Release 0.2.6 recorded no profiles, so each of its services counts that has completed.
func MayBeTool(s *v1.Service) bool {
	if s.Status.Ready+s.Status.Unready > 0 {
		return false
	}
	isUnrecorded := s.Metadata.Annotations[v1.AnnotationCompose] != "" && composename.OriginOf(s).Project == ""
	return len(Profiles(s)) > 0 || isUnrecorded && s.Status.Completed > 0
}
