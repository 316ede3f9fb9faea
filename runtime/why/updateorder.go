package why

import v1 "warren.io/warren/apis/v1"

// OverlapsUnlikeCompose reports whether a service is from a Compose file for one machine, and neither that file nor
// its resources decide the order of its updates. Docker Compose would never run two of its containers.
func OverlapsUnlikeCompose(svc *v1.Service) bool {
	if svc.Metadata.Annotations[v1.AnnotationCompose] != v1.ComposeStandalone {
		return false
	}
	how := svc.Spec.EffectiveUpdate()
	writes := svc.Spec.WritesStorage() || len(svc.Status.ImageVolumes) > 0
	return how.Order == v1.OrderAuto && how.Strategy == v1.Rolling && !writes
}

// StopsFirstUnlessListening reports whether the tasks of a service overlap with their successors only if they listen
// on a port. Otherwise they have no request to lose. A service that declares ports is taken at its word.
func StopsFirstUnlessListening(svc *v1.Service) bool {
	return OverlapsUnlikeCompose(svc) && len(svc.Spec.Ports)+len(svc.Spec.NodePorts) == 0
}
