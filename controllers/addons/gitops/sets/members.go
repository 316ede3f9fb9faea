package sets

import (
	"encoding/json"
	"fmt"
	"slices"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

// annotationMembers on a Set has its appliedMembers. The labels of objects cannot tell what was deleted or changed by
// hand, and the manifests of a revision are too slow to read in a run.
const annotationMembers = "warren.io/members"

// appliedMembers are the first of the objects on which the health of a set depends, as its last commit has left them.
type appliedMembers struct {
	// Commits is as in the status. The members are unknown if it differs.
	Commits int64 `json:"commits"`
	// Services has TemplateOf by name.
	Services map[string]string `json:"services,omitempty"`
	Others   []meta.Key        `json:"others,omitempty"`
}

// RecordMembers notes the objects of the applied revision in a set, for the commit that its status already counts.
func RecordMembers(set *v1.Set, objects []meta.Object) {
	all := appliedMembers{Commits: set.Status.Commits, Services: map[string]string{}}
	for _, o := range objects {
		if o.Meta().Labels[v1.SetLabel] != set.Metadata.Name || len(all.Services)+len(all.Others) == maxSteps {
			continue
		}
		switch o := o.(type) {
		case *v1.Service:
			all.Services[o.Metadata.Name] = TemplateOf(o)
		case *v1.Ingress, *v1.FloatingAddress:
			all.Others = append(all.Others, o.Key())
		}
	}
	text, _ := json.Marshal(all) // it is plain data
	set.Metadata.Annotate(annotationMembers, string(text))
}

// appliedMembers returns nothing if they are unknown, or about to change.
func (r *run) appliedMembers() (all appliedMembers) {
	r.readNote(annotationMembers, &all)
	if st := r.status; all.Commits != st.Commits || st.Incomplete || st.Previous != nil {
		return appliedMembers{}
	}
	return all
}

// describeDeleted names a member of the applied revision that is gone without an override, or returns "".
func (r *run) describeDeleted() string {
	members := r.appliedMembers()
	var keys []meta.Key
	for _, name := range meta.SortedKeys(members.Services) {
		keys = append(keys, meta.Key{Kind: v1.ServiceKind.Name, Name: name})
	}
	for _, key := range append(keys, members.Others...) {
		o, exists := r.tx.Snapshot(key.Kind).Get(key)
		if (!exists || !o.Meta().Deleted.IsZero()) && !slices.Contains(r.overridden, key) {
			return fmt.Sprintf("%s was deleted; it returns when the %s is applied again", refsOf([]meta.Key{key}), r.policy.noun)
		}
	}
	return ""
}
