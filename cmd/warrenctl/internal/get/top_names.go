package get

import (
	"context"
	"slices"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/resource"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/host"
)

// topSelection is the nodes, tasks and workloads that were named, or else a project.
type topSelection struct {
	keys    []meta.Key
	project resource.Project
	silent  map[string]bool // the nodes that did not answer when they were last asked
}

func (x topSelection) isEverything() bool { return len(x.keys) == 0 && x.project == "" }

func selectTop(ctx context.Context, s *client.Store, kind *meta.Kind, project resource.Project, names []string) (topSelection, error) {
	x := topSelection{project: project, silent: map[string]bool{}}
	names, err := project.Workloads(ctx, s, names)
	for _, name := range names {
		key, err := findTopKey(ctx, s, kind, name)
		if err != nil {
			return x, err
		}
		x.keys = append(x.keys, key)
	}
	return x, err
}

func findTopKey(ctx context.Context, s *client.Store, kind *meta.Kind, name string) (meta.Key, error) {
	if kind == v1.NodeKind {
		key := meta.Key{Kind: kind.Name, Name: name}
		_, err := s.Get(ctx, key)
		return key, ctl.ObjectError(key, err)
	}
	key, err := resource.TaskKey(name)
	if err != nil {
		return key, err
	}
	if !slices.Contains([]string{v1.TaskKind.Name, v1.ServiceKind.Name, v1.JobKind.Name}, key.Kind) {
		return key, ctl.Usagef("%s is not a task, service or job", name)
	}
	o, err := resource.TaskOrService(ctx, s, key, name)
	if err != nil {
		return key, err
	}
	return o.Key(), nil
}

// fetch returns the usage of what is selected, and asks only its nodes. Without a selection it asks the given ones.
func (x topSelection) fetch(p *ctl.Program, ctx context.Context, s *client.Store, nodes []string) ([]host.Usage, error) {
	if x.isEverything() {
		return x.ask(p, ctx, s, nodes)
	}
	if x.project == "" && x.keys[0].Kind == v1.NodeKind.Name {
		return x.ask(p, ctx, s, ctl.Collect(x.keys, func(k meta.Key) string { return k.Name }))
	}
	all, _, err := x.project.View(s, client.Filter{Kinds: []string{v1.TaskKind.Name}}).List(ctx) // each time, since a service gets new tasks
	if err != nil {
		return nil, err
	}
	tasks, asked := map[string]bool{}, map[string]bool{}
	for _, t := range resource.All[*v1.Task](all) {
		isNamed := len(x.keys) == 0 || slices.Contains(x.keys, t.Key()) || slices.Contains(x.keys, v1.WorkloadOf(t))
		if isNamed && t.Spec.Node != "" {
			tasks[t.Metadata.Name], asked[t.Spec.Node] = true, true
		}
	}
	if len(asked) == 0 {
		return []host.Usage{}, nil
	}
	usage, err := x.ask(p, ctx, s, meta.SortedKeys(asked))
	for i := range usage {
		usage[i].Tasks = slices.DeleteFunc(usage[i].Tasks, func(t host.TaskUsage) bool { return !tasks[v1.TaskOf(t.Name)] })
	}
	return usage, err
}
