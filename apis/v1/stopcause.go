package v1

// StopCause says why a task has to stop before its successor starts. It is a clause for messages.
type StopCause string

// StopUnlessListening is the only cause that the node of the task can waive, since only that node sees its sockets.
const StopUnlessListening StopCause = "it is of a Compose service without ports"

// WhyStopsFirst returns why a task has to stop before a successor with a template starts, or "" if the two may run at
// once. The answer is the same whatever replaces the task: an update, a drain, a stand-in, or a user who deletes it.
//
// The templates come from the tasks, because a service that is rolled back still has the rejected one in its spec.
func WhyStopsFirst(svc *Service, t *Task, next *TaskTemplate) StopCause {
	var how Update
	if svc.Spec.Update != nil {
		how = *svc.Spec.Update
	}
	either := func(has func(*TaskTemplate) bool) bool { return has(&t.Spec.TaskTemplate) || has(next) }
	switch {
	case how.Order == StopFirst:
		return "its order is StopFirst"
	case how.Order == StartFirst:
		return ""
	case either((*TaskTemplate).WritesStorage):
		return "the service writes a volume or a host path"
	case either((*TaskTemplate).HasWritableSources):
		return "the service may write to its uploaded files"
	case len(t.Spec.LAN) > 0 && len(next.LAN) > 0:
		return "only one task may answer at its LAN address"
	case next.exclusiveField() != "":
		return StopCause("the service has " + next.exclusiveField())
	case how.Strategy == BlueGreen: // the user has asked for both at once, and what follows are only defaults
		return ""
	case t.Spec.APISocket && next.APISocket:
		return "two controllers would work against each other (apiSocket)"
	case how.Strategy != Canary && isPortlessCompose(svc):
		return StopUnlessListening
	}
	return ""
}

// isPortlessCompose reports whether a service is from a Compose file for one machine, and declares no ports. Docker
// Compose never runs two of its containers, and such a program may hold the only connection that a PLC takes.
func isPortlessCompose(svc *Service) bool {
	isStandalone := svc.Metadata.Annotations[AnnotationCompose] == ComposeStandalone
	return isStandalone && len(svc.Spec.Ports)+len(svc.Spec.NodePorts) == 0
}
