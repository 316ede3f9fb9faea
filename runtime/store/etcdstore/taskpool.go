package etcdstore

import (
	"maps"
	"reflect"
	"sync"
	"weak"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/store"
)

// minSweep is how many tasks a taskPool knows before it looks for those that were freed.
const minSweep = 256

// taskPool finds the decoded tasks that a reader still holds. Tasks are most of a manager's memory, and each list would
// make another copy of them. The pool keeps no task alive.
type taskPool struct {
	mu        sync.Mutex
	byName    map[string]weak.Pointer[v1.Task]
	byService map[string]weak.Pointer[v1.Task] // the last one that was added
	sweepAt   int                              // length of byName
}

func newTaskPool() *taskPool {
	return &taskPool{byName: map[string]weak.Pointer[v1.Task]{}, byService: map[string]weak.Pointer[v1.Task]{}}
}

// get returns a revision of a task, or nil.
func (p *taskPool) get(name string, rev store.Revision) *v1.Task {
	p.mu.Lock()
	defer p.mu.Unlock()
	if t := p.byName[name].Value(); t != nil && t.Metadata.Revision == rev {
		return t
	}
	return nil
}

// add takes a task that no reader has seen yet, and returns the one to hand out.
func (p *taskPool) add(t *v1.Task) *v1.Task {
	p.mu.Lock()
	defer p.mu.Unlock()
	known := p.byName[t.Metadata.Name].Value()
	if known != nil && known.Metadata.Revision == t.Metadata.Revision {
		return known // two readers have decoded it at the same time
	}
	if known != nil && known.Metadata.Revision > t.Metadata.Revision {
		return t // its reader lags
	}
	if !shareTemplate(t, known) {
		shareTemplate(t, p.byService[t.Spec.Service].Value())
	}
	pointer := weak.Make(t)
	p.byName[t.Metadata.Name], p.byService[t.Spec.Service] = pointer, pointer
	if len(p.byName) > p.sweepAt {
		p.sweep()
	}
	return t
}

// shareTemplate lets a task use the variables, mounts and so on of another one, if both have the same template.
func shareTemplate(t, other *v1.Task) bool {
	if other == nil || !reflect.DeepEqual(&t.Spec.TaskTemplate, &other.Spec.TaskTemplate) {
		return false
	}
	t.Spec.TaskTemplate = other.Spec.TaskTemplate
	return true
}

func (p *taskPool) sweep() {
	isFreed := func(_ string, t weak.Pointer[v1.Task]) bool { return t.Value() == nil }
	maps.DeleteFunc(p.byName, isFreed)
	maps.DeleteFunc(p.byService, isFreed)
	p.sweepAt = max(2*len(p.byName), minSweep)
}
