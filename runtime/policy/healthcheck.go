package policy

import v1 "warren.io/warren/apis/v1"

// AwaitsImageCheck reports whether a Compose task has the HEALTHCHECK of its image in its template, since another
// service waits for it. Only its node knows the timing, so there it counts as starting until its retries are used up.
func AwaitsImageCheck(t *v1.Task) bool {
	return t.Spec.Readiness != nil && t.Spec.Readiness.Image && t.Metadata.Annotations[v1.AnnotationCompose] != ""
}
