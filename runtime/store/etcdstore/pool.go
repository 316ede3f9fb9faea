package etcdstore

import (
	"maps"
	"reflect"
	"sync"
	"weak"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/store"
)

// pool finds the decoded objects that a reader still holds, of the kinds that are most of a manager's memory. Each list
// would make another copy of them. The pool keeps no object alive.
type pool struct {
	mu       sync.Mutex
	services weakMap[v1.Service, *v1.Service]
	vips     weakMap[v1.VIP, *v1.VIP]
	tasks    weakMap[v1.Task, *v1.Task]
	lastTask weakMap[v1.Task, *v1.Task] // by service
}

// get returns a revision of an object, or nil.
func (p *pool) get(key meta.Key, rev store.Revision) meta.Object {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch key.Kind {
	case v1.ServiceKind.Name:
		return p.services.at(key.Name, rev)
	case v1.VIPKind.Name:
		return p.vips.at(key.Name, rev)
	case v1.TaskKind.Name:
		return p.tasks.at(key.Name, rev)
	}
	return nil
}

// add takes an object that no reader has seen yet, and returns the one to hand out.
func (p *pool) add(o meta.Object) meta.Object {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch o := o.(type) {
	case *v1.Service:
		return p.services.add(o)
	case *v1.VIP:
		return p.vips.add(o)
	case *v1.Task:
		if !shareTemplate(o, p.tasks.get(o.Metadata.Name)) {
			shareTemplate(o, p.lastTask.get(o.Spec.Service))
		}
		o = p.tasks.add(o)
		p.lastTask.set(o.Spec.Service, o)
		return o
	}
	return o
}

// shareTemplate lets a task use the variables, mounts and so on of another one, if both have the same template.
func shareTemplate(t, other *v1.Task) bool {
	if other == nil || !reflect.DeepEqual(&t.Spec.TaskTemplate, &other.Spec.TaskTemplate) {
		return false
	}
	t.Spec.TaskTemplate = other.Spec.TaskTemplate
	return true
}

// minSweep is how many objects a weakMap knows before it looks for those that were freed.
const minSweep = 256

// weakMap has objects of one kind until they are freed. The zero value is empty.
type weakMap[R any, P meta.Ptr[R]] struct {
	byName  map[string]weak.Pointer[R]
	sweepAt int // length of byName
}

func (m *weakMap[R, P]) get(name string) P { return m.byName[name].Value() }

func (m *weakMap[R, P]) set(name string, o P) {
	meta.SetEntry(&m.byName, name, weak.Make((*R)(o)))
	if len(m.byName) > m.sweepAt {
		maps.DeleteFunc(m.byName, func(_ string, o weak.Pointer[R]) bool { return o.Value() == nil })
		m.sweepAt = max(2*len(m.byName), minSweep)
	}
}

// at returns a revision of an object, or nil.
func (m *weakMap[R, P]) at(name string, rev store.Revision) meta.Object {
	if o := m.get(name); o != nil && o.Meta().Revision == rev {
		return o
	}
	return nil
}

// add remembers an object, unless its reader lags. It returns the one to hand out.
func (m *weakMap[R, P]) add(o P) P {
	switch known := m.get(o.Meta().Name); {
	case known == nil || known.Meta().Revision < o.Meta().Revision:
		m.set(o.Meta().Name, o)
	case known.Meta().Revision == o.Meta().Revision:
		return known // two readers have decoded it at the same time
	}
	return o
}
