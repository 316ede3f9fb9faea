package boundary

import (
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/policy/projects"
	"warren.io/warren/runtime/store"
)

// OfSource returns a store with all objects as a limited git source sees it: like an operator of its project.
func OfSource(all store.Store, source *v1.GitSource) View {
	project := projects.NewIndex(nil).Of(source)
	return View{Inner: all, Tracker: &Tracker{Store: all}, Projects: []string{project}, Set: v1.GitSetPrefix + source.Metadata.Name}
}
