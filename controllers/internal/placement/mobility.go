// Package placement has what the scheduler and the other controllers agree on about where a task is: which nodes fit it,
// whether it may move, and when it gets a stand-in.
package placement

import (
	"slices"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/policy/ties"
)

// This file decides which tasks Warren may move although nobody has asked for it.

// WhyStays returns why a task that serves is never moved, or "".
func WhyStays(tx *control.Tx, svc *v1.Service, t *v1.Task) string {
	s := &svc.Spec
	isHostPort := func(p v1.NodePort) bool { return p.Publish == v1.PublishHost }
	switch {
	case HasData(t):
		return "they have data on their nodes"
	case KeepsRoot(svc, t):
		return "they are of a Compose service, and keep the files that they write"
	case t.Spec.HasDevices():
		return "they use devices of their nodes"
	case t.Spec.HostNetwork || slices.ContainsFunc(s.Published(), isHostPort):
		return "clients reach them at the addresses of their nodes"
	case t.Spec.NamespaceOwner() != "" || hasGuests(tx, svc):
		return "they share a namespace with another service"
	case t.Spec.HostIPC || t.Spec.HostPID:
		return "they share a namespace with their nodes"
	case s.Affinity == v1.AffinityClientIP:
		return "clients are bound to them (affinity)"
	case t.Spec.Restart.Policy != v1.RestartAlways:
		return "they would begin their work again (restart.policy)"
	case t.Spec.HostnameOrdinal:
		return "each has an identity (hostnameOrdinal)"
	case v1.WhyStopsFirst(svc, t, &t.Spec.TaskTemplate) != "":
		return "they must not run twice (update.order)"
	case s.NodeLoss != nil && s.NodeLoss.Action == v1.Keep:
		return "they belong to their nodes (nodeLoss)"
	}
	return ""
}

// HasData reports whether a task has files that outlast a restart, or that its image calls a volume. It may yet save
// some in a writable upload.
func HasData(t *v1.Task) bool {
	tied := ties.Of(nil, t)
	return max(tied.Volumes, tied.HostPaths, tied.Uploads, tied.Scratch) != ties.None
}

// KeepsRoot reports whether a task keeps what it writes to its root file system.
func KeepsRoot(svc *v1.Service, t *v1.Task) bool {
	return ties.Of(svc, t).Root != ties.None
}

func hasGuests(tx *control.Tx, svc *v1.Service) bool {
	isGuest := func(s *v1.Service) bool { return s.Spec.NamespaceOwner() == svc.Metadata.Name }
	return slices.ContainsFunc(control.Where[v1.Service](tx, v1.BySource, svc.Key().String()), isGuest)
}
