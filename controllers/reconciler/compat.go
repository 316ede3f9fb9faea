package reconciler

import (
	v1 "warren.io/warren/apis/v1"
)

// inputsCanWait reports whether status.inputs is left out for now. A manager of 0.2 cannot back up a service that
// has the field, and while the hash is the one that 0.2 computes, readers do without it.
func (s *references) inputsCanWait(svc *v1.Service, nodes []*v1.Node) bool {
	if s.inputs == nil || s.missing != "" {
		return false
	}
	usesEarlierVersions := s.exact || s.inputs.Restored != ""
	return !usesEarlierVersions && v1.ManagerLacking(nodes, v1.FeatureInputs) != nil &&
		s.inputs.Template == v1.TemplateHash(svc, s.digests...)
}

// imageChangesCanWait reports whether status.image has to do without the fields that a manager does not know.
func (o *observed) imageChangesCanWait() bool {
	return v1.ManagerLacking(o.managers, v1.FeatureImageChanges) != nil
}

// canWait reports whether a node lets a task wait for the end of another one. Nodes of 0.1 do not.
func (o *observed) canWait(node string) bool {
	n := o.named[node]
	return n == nil || !v1.Lacks(n, v1.FeatureHandover)
}
