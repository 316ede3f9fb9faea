package projects

import (
	"errors"
	"fmt"
	"reflect"
	"slices"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/policy/kinds"
)

// Write is a change of one object. Old is nil if it does not exist, and New is nil for a deletion.
type Write struct {
	Key      meta.Key
	Old, New meta.Object
}

// Cluster has the objects that an Index does not keep. Admit asks for them only if it needs them.
type Cluster struct {
	Task      Tasks
	Revisions func() []*v1.Revision
}

// Admit decides about all writes of one commit. It returns them as they are to be stored, in the same order. After them
// come the workloads that have to be completed because they use one of the objects.
func (s Scope) Admit(writes []Write, cluster Cluster) ([]Write, error) {
	a := admission{s, s.Clone(), cluster, map[string]*survey{}}
	writes = slices.Clone(writes)
	var problems []error
	for i := range writes {
		problems = append(problems, a.prepare(&writes[i]))
	}
	if err := errors.Join(problems...); err != nil {
		return nil, err
	}
	for _, user := range a.usersOf(writes) {
		w := Write{user.Key(), user, user}
		if err := a.prepare(&w); err != nil {
			return nil, err
		}
		if _, isJob := user.(*v1.Job); !isJob && meta.SpecChanged(user, w.New) { // the template of a job is fixed
			writes = append(writes, w)
		} else if err := a.check(w); err != nil {
			problems = append(problems, err)
		}
	}
	for _, w := range writes {
		if w.New != nil {
			problems = append(problems, a.check(w))
		}
	}
	for _, project := range meta.SortedKeys(a.surveys) {
		problems = append(problems, a.checkCeiling(project, writes))
	}
	return writes, errors.Join(problems...)
}

type admission struct {
	Scope
	next    *Index
	cluster Cluster
	surveys map[string]*survey
}

// prepare refuses a write of another's object, and otherwise records the project.
func (a admission) prepare(w *Write) error {
	least := kinds.Writable
	if w.New == nil {
		least = kinds.Deletable
	}
	switch {
	case kinds.Of(w.Key.Kind).Limited < least:
		return &Refusal{Key: w.Key, Problem: "a user who is limited to projects cannot change this kind"}
	case w.Old != nil && !a.Owns(w.Old):
		return &Refusal{Key: w.Key, Problem: "the name is taken; choose another one"}
	case w.Old != nil && a.steersUnlimitedSource(w.Key):
		return &Refusal{Key: w.Key, Problem: "is part of a git source with all rights, which only an administrator changes"}
	case w.New == nil:
		a.next.Set(w.Key, nil)
		return nil
	}
	project, err := a.projectOf(*w)
	if err != nil {
		return err
	}
	w.New = w.New.Clone()
	w.New.Meta().Annotate(v1.AnnotationProject, project)
	w.New.Meta().Annotate(v1.AnnotationLimited, "true")
	complete(w.New, project)
	w.New.Meta().Owner = meta.Owner{} // which admission ignores, too
	if w.Old != nil {
		w.New.Meta().Owner = w.Old.Meta().Owner
	}
	a.next.Set(w.Key, withDefaults(w.New))
	a.next.invalidate()
	return nil
}

func withDefaults(o meta.Object) meta.Object {
	o = o.Clone()
	o.SetDefaults()
	return o
}

// projectOf returns the project into which an object is written.
func (a admission) projectOf(w Write) (string, error) {
	claimed := Recorded(w.New)
	if w.Old != nil {
		project := a.Of(w.Old)
		if claimed != "" && claimed != project || !a.Has(project) {
			return "", &Refusal{Key: w.Key, Problem: "only an administrator moves an object to another project"}
		}
		return project, nil
	}
	name := w.Key.Name
	if op, ok := w.New.(*v1.VolumeOperation); ok {
		name = op.Spec.Volume
		if project := a.OfKey(key(v1.VolumeKind, name)); a.Has(project) {
			return project, nil
		}
	}
	longest := ""
	for _, p := range a.Projects {
		if len(p) > len(longest) && IsNamedAfter(name, p) {
			longest = p
		}
	}
	switch {
	case claimed != "" && !a.Has(claimed):
		return "", &Refusal{Key: w.Key, Problem: fmt.Sprintf("is for the project %s, and you are limited to %s", claimed, a.Describe())}
	case claimed != "":
		return claimed, nil
	case a.Has(Declared(w.New)):
		return Declared(w.New), nil
	case longest != "":
		return longest, nil
	}
	return a.Projects[0], nil
}

// usersOf returns the workloads of the same project that a write controls without being among the writes: a Config
// decides what the program does that reads it.
func (a admission) usersOf(writes []Write) (users []meta.Object) {
	seen := map[meta.Key]bool{}
	for _, w := range writes {
		seen[w.Key] = true
	}
	for _, w := range writes {
		if w.New == nil {
			continue
		}
		used := w.Key
		if op, ok := w.New.(*v1.VolumeOperation); ok {
			used = key(v1.VolumeKind, op.Spec.Volume)
		}
		controlled := a.controlledBy(used, Recorded(w.New))
		if t := v1.TemplateOf(w.New); t != nil {
			for m := range t.AllMounts() {
				if m.Volume != "" && !m.ReadOnly { // its files may be the programs of another workload
					controlled = append(controlled, a.controlledBy(key(v1.VolumeKind, m.Volume), Recorded(w.New))...)
				}
			}
		}
		for _, user := range controlled {
			if !seen[user.Key()] {
				seen[user.Key()], users = true, append(users, user)
			}
		}
	}
	return users
}

func (x *Index) controlledBy(used meta.Key, project string) (users []meta.Object) {
	keys := x.derived.users()[used]
	if v, ok := x.objects[used].(*v1.Volume); ok { // no template names the volume of a replica or an image
		if origin := originOf(v); origin.Kind == v1.VolumeKind.Name {
			keys = slices.Concat(keys, x.derived.users()[origin])
		} else {
			keys = slices.Concat(keys, []meta.Key{origin})
		}
	}
	for _, o := range x.find(keys) {
		t := v1.LiveTemplateOf(o)
		if t == nil || x.Of(o) != project || !o.Meta().Deleted.IsZero() {
			continue
		}
		if !slices.Contains(v1.WorkloadKinds, used.Kind) || t.NamespaceOwner() == used.Name {
			users = append(users, o)
		}
	}
	slices.SortFunc(users, Compare)
	return users
}

func (a admission) check(w Write) error {
	project := Recorded(w.New)
	if a.surveys[project] == nil {
		a.surveys[project] = a.survey(project)
		a.surveys[project].revisions = a.cluster.Revisions
	}
	o := withDefaults(w.New)
	c := &check{survey: a.surveys[project], next: a.next, key: w.Key, template: v1.TemplateOf(o), tasks: a.cluster.Task}
	was := &meta.Metadata{}
	if w.Old != nil {
		was = w.Old.Meta()
	} else if op, isOperation := o.(*v1.VolumeOperation); isOperation {
		c.operationName(op)
	} else {
		c.newName()
	}
	c.metadata(was, o.Meta(), a.Set)
	c.walk("spec", reflect.ValueOf(o.SpecOf()))
	return c.err()
}

// CheckEnter refuses to run a program in a task, or to write its files, unless the user could have started that task.
// An admin may have given it more than the project has, and a grant may have been revoked since.
func (s Scope) CheckEnter(t *v1.Task) error {
	if !s.Owns(t) || !s.Has(s.Of(t)) {
		return &Refusal{Key: t.Key(), Problem: "is no task of " + s.Describe()}
	}
	return s.survey(s.Of(t)).enter(t)
}

func (s *survey) enter(t *v1.Task) error {
	t = meta.CloneOf(t)
	c := &check{survey: s, next: s.Index, key: t.Key(), template: &t.Spec.TaskTemplate}
	for m := range t.Spec.AllMounts() {
		m.Share = nil // the volume's source was checked
	}
	networks := t.Spec.Networks
	if service, ok := s.objects[v1.WorkloadOf(t)].(*v1.Service); ok { // only the task of a job has its own
		networks = service.Spec.Networks
	}
	hasOwnNetwork := !t.Spec.HostNetwork && t.Spec.NetworkOf == "" && t.Spec.Debug == nil
	if len(networks) == 0 && hasOwnNetwork {
		networks = []string{v1.DefaultNetwork}
	}
	for _, name := range networks {
		c.network("spec.networks", name)
	}
	c.walk("spec", reflect.ValueOf(&t.Spec.TaskTemplate))
	workload := s.objects[v1.WorkloadOf(t)]
	isOthersDebug := t.Spec.Debug != nil && workload.Meta().Annotations[v1.AnnotationLimited] == ""
	if len(c.problems) == 0 && !isOthersDebug {
		return nil
	}
	// The problems of the task include those that a new one would not have, and nobody should ask for those grants.
	if err := s.CheckControl(workload); err != nil {
		return err
	}
	refusal := &Refusal{Key: t.Key(), Problem: "was started with more rights than the project has"}
	if workload.Key().Kind == v1.ServiceKind.Name {
		refusal.Problem += "\ntry: warrenctl restart service/" + workload.Key().Name
	}
	return refusal
}

// CheckControl refuses to influence a workload, as by its data or its image, that has more than its project's grants.
func (x *Index) CheckControl(workload meta.Object) error {
	o, project := withDefaults(workload), x.Of(workload)
	complete(o, project)
	c := &check{survey: x.survey(project), next: x, key: o.Key(), template: v1.TemplateOf(o), tasks: func(string) *v1.Task { return nil }}
	c.walk("spec", reflect.ValueOf(o.SpecOf()))
	return c.err()
}

// CheckUsers is CheckControl for the workloads of the same project that use an object, like a volume.
func (x *Index) CheckUsers(used meta.Key) error {
	var problems []error
	for _, user := range x.controlledBy(used, x.OfKey(used)) {
		problems = append(problems, x.CheckControl(user))
	}
	return errors.Join(problems...)
}
