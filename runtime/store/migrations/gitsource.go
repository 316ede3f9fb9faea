package migrations

import (
	"slices"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

// appliedRevision is the annotation in which release 0.2, which knows no sets, records the revision of a GitSource.
const appliedRevision = "warren.io/applied-revision"

// dropOutdatedSets removes the set of a repository of which release 0.2 has applied another revision since. A rollback
// would return to older manifests than the cluster has. The next set begins with those that it has.
func dropOutdatedSets(all []meta.Object) []meta.Object {
	applied := map[string]string{} // by the name of the set
	for _, o := range all {
		if s, ok := o.(*v1.GitSource); ok {
			applied[v1.GitSetPrefix+s.Metadata.Name] = s.Metadata.Annotations[appliedRevision]
		}
	}
	return slices.DeleteFunc(all, func(o meta.Object) bool {
		set, ok := o.(*v1.Set)
		if !ok || applied[set.Metadata.Name] == "" {
			return false
		}
		hasBegun := set.Spec.Wanted.Number != 0 || set.Status.Applied.Number != 0
		return hasBegun && applied[set.Metadata.Name] != set.Status.Applied.Name
	})
}
