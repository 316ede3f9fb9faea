package get

import (
	"context"
	"slices"

	"github.com/urfave/cli/v2"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/resource"
)

// ServiceTasksCommand returns the verb service ps.
func ServiceTasksCommand(p *ctl.Program) *cli.Command {
	return &cli.Command{
		Name: "ps", Usage: "list the tasks of services", ArgsUsage: "[SERVICE...]", Flags: Command(p).Flags,
		Description: "Like get tasks, limited to the named services. -o wide adds the image, the revision and why a task is not running.",
		Action:      p.Action(runServiceTasks),
	}
}

func runServiceTasks(p *ctl.Program, c *cli.Context) error {
	q := newQuery(c, v1.TaskKind)
	if _, err := meta.ParseSelector(q.selector); err != nil {
		return ctl.Usagef("%v", err)
	}
	if err := q.parseOutput(c); err != nil {
		return err
	}
	s, err := p.Client(c)
	if err != nil {
		return err
	}
	words, err := q.project.Workloads(c.Context, s, c.Args().Slice())
	if err != nil {
		return err
	}
	for _, word := range words {
		keys, err := resource.KeysOfKind(v1.ServiceKind, "a service", word)
		if err != nil {
			return err
		}
		if _, err := s.Get(c.Context, keys[0]); err != nil {
			if _, e := s.Get(c.Context, meta.Key{Kind: v1.TaskKind.Name, Name: word}); e != nil {
				return resource.SuggestService(c.Context, s, keys[0].Name, ctl.ObjectError(keys[0], err))
			}
		}
		q.owners = append(q.owners, keys[0].Name)
	}
	if c.Bool("watch") {
		return watchQuery(p, c.Context, s, q)
	}
	return runGet(p, c, s, q)
}

// PrintTasks prints some tasks of a project, as a table or in the form of --output.
func PrintTasks(p *ctl.Program, ctx context.Context, project resource.Project, output string, tasks []meta.Object) error {
	q := &query{kinds: []*meta.Kind{v1.TaskKind}, project: project, output: output}
	if err := q.loadRollouts(ctx, p.Conn); err != nil {
		return err
	}
	return printObjects(p, q, tasks)
}

// isOwned reports whether a task belongs to one of the query's owners, or is named among them.
func (q *query) isOwned(o meta.Object) bool {
	t, ok := o.(*v1.Task)
	return !ok || len(q.owners) == 0 || slices.Contains(q.owners, t.Metadata.Name) || slices.Contains(q.owners, t.Spec.Service)
}
