package rollback

import (
	"encoding/json"

	v1 "warren.io/warren/apis/v1"
)

// annotationReleased on a Set has the services that it has last changed at the end of an override, with TemplateOf.
// No revision of the set has what ran before, so only their own history can take them back.
const annotationReleased = "warren.io/released"

// Released returns these services of a set. The map is never nil.
func Released(set *v1.Set) map[string]string {
	var all map[string]string
	if json.Unmarshal([]byte(set.Metadata.Annotations[annotationReleased]), &all) != nil || all == nil {
		return map[string]string{}
	}
	return all
}

// SetReleased records them.
func SetReleased(set *v1.Set, all map[string]string) {
	set.Metadata.Annotate(annotationReleased, "")
	if len(all) > 0 {
		text, _ := json.Marshal(all) // strings can always be encoded
		set.Metadata.Annotate(annotationReleased, string(text))
	}
}

// IsReleased reports whether a service, which may be nil, has its template from the end of an override.
func IsReleased(set *v1.Set, svc *v1.Service) bool {
	if svc == nil {
		return false
	}
	template, ok := Released(set)[svc.Metadata.Name]
	return ok && template == TemplateOf(svc)
}
