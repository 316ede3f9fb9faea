package resource

import (
	"context"
	"slices"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/policy/projects"
	"warren.io/warren/runtime/store"
)

var workloadKinds = []string{v1.ServiceKind.Name, v1.JobKind.Name, v1.CronJobKind.Name}

// View returns the project's objects among those that pass a filter, which has to name their kinds.
// Without a project, the server does the filtering. A watch has to follow a list, and objects that leave look deleted.
func (j Project) View(s *client.Store, f client.Filter) store.Store {
	if j == "" {
		return s.Filter(f)
	}
	deciding := workloadKinds // which spares downloading all Configs
	for _, kind := range f.Kinds {
		if !slices.Contains(workloadKinds, kind) && kind != v1.TaskKind.Name && kind != v1.RevisionKind.Name {
			deciding = projects.Kinds
		}
	}
	selector, _ := meta.ParseSelector(f.Labels) // the verbs have checked it
	kinds := slices.Compact(slices.Sorted(slices.Values(slices.Concat(f.Kinds, deciding))))
	return &projectView{Store: s.Only(kinds...), project: j, kinds: f.Kinds, selector: selector}
}

// projectView reads the objects that decide about a project along with the wanted ones, so that the two are in step.
type projectView struct {
	store.Store
	project  Project
	kinds    []string
	selector meta.Selector
	index    *projects.Index // of the last list
}

func (v *projectView) shows(index *projects.Index, o meta.Object) bool {
	return slices.Contains(v.kinds, o.Key().Kind) && v.selector.Matches(o.Meta().Labels) && v.has(index, o)
}

// has reports whether an object is the project's. Of the subject of an event, only the name may be left to tell by.
func (v *projectView) has(index *projects.Index, o meta.Object) bool {
	project := string(v.project)
	if e, ok := o.(*v1.Event); ok && isDeleted(index, e.Spec.About) {
		return index.IsNameOfStack(e.Spec.About.Name, project)
	}
	return index.StackOf(o) == project
}

func isDeleted(index *projects.Index, key meta.Key) bool {
	if key.Kind == v1.TaskKind.Name {
		return index.WorkloadOfTask(key.Name) == meta.Key{}
	}
	return slices.Contains(projects.Kinds, key.Kind) && index.Get(key) == nil
}

// List implements store.Store.
func (v *projectView) List(ctx context.Context) ([]meta.Object, store.Revision, error) {
	all, rev, err := v.Store.List(ctx)
	v.index = projects.NewIndex(all)
	return slices.DeleteFunc(all, func(o meta.Object) bool { return !v.shows(v.index, o) }), rev, err
}

// Watch implements store.Store.
func (v *projectView) Watch(ctx context.Context, after store.Revision) <-chan store.Batch {
	out, index := make(chan store.Batch), v.index.Clone()
	go func() {
		defer close(out)
		for b := range v.Store.Watch(ctx, after) {
			for _, c := range b.Changes {
				if c.Object != nil { // a deleted service stays in the index, for the tasks that outlive it
					index.Set(c.Key, c.Object)
				}
			}
			for i, c := range b.Changes {
				if c.Object != nil && !v.shows(index, c.Object) {
					b.Changes[i].Object = nil
				}
			}
			select {
			case out <- b:
			case <-ctx.Done():
				return
			}
		}
	}()
	return out
}
