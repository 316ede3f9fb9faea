package get

import (
	"context"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/printer"
	"warren.io/warren/cmd/warrenctl/internal/resource"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/store"
)

// EventsCommand returns the verb events.
func EventsCommand(p *ctl.Program) *cli.Command {
	return &cli.Command{
		Name: "events", Usage: "show events, oldest first",
		Flags: []cli.Flag{
			&cli.StringFlag{Name: "for", Usage: "only events about KIND/NAME; for a service also those about its tasks"},
			&cli.BoolFlag{Name: "watch", Aliases: []string{"w"}, Usage: "keep printing new events"},
			resource.ProjectFlag(),
		},
		Action: func(c *cli.Context) error {
			var about meta.Key
			if word := c.String("for"); word != "" {
				var err error
				if about, err = resource.CatalogOf(p, c).KeyOf(word); err != nil {
					return err
				}
			}
			s, err := p.Client(c)
			if err != nil {
				return err
			}
			project := resource.ProjectOf(c)
			if about.Name != "" {
				keys, err := project.Keys(c.Context, s, []meta.Key{about})
				if err != nil {
					return err
				}
				about = keys[0]
			}
			wants, err := eventFilter(c.Context, s, about)
			if err != nil {
				return err
			}
			events := project.View(s, client.Filter{Kinds: []string{v1.EventKind.Name}})
			return printEvents(p, c.Context, events, wants, c.Bool("watch"))
		},
	}
}

// eventFilter returns the filter for events about an object, or for all events with the zero key. Events about the tasks of a
// service or job belong to it, even if the tasks were deleted.
func eventFilter(ctx context.Context, s *client.Store, about meta.Key) (func(meta.Object) bool, error) {
	if about.Name == "" {
		return func(meta.Object) bool { return true }, nil
	}
	if about.Kind != v1.ServiceKind.Name {
		return EventsAbout(about, nil), nil
	}
	services, _, err := s.Only(v1.ServiceKind.Name).List(ctx)
	return EventsAbout(about, services), err
}

// EventsAbout selects the events about an object, and about the tasks of a service or job. services are all of the cluster.
func EventsAbout(about meta.Key, services []meta.Object) func(meta.Object) bool {
	names := namesOf(services)
	names[about.Name] = true
	return func(o meta.Object) bool { return slices.Contains(subjectsOf(o.(*v1.Event), names), about) }
}

func namesOf(objects []meta.Object) map[string]bool {
	names := map[string]bool{}
	for _, o := range objects {
		names[o.Meta().Name] = true
	}
	return names
}

// subjectsOf returns the object of an event, and for a task also its job or service.
func subjectsOf(e *v1.Event, services map[string]bool) []meta.Key {
	about := e.Spec.About
	subjects := []meta.Key{about}
	if about.Kind != v1.TaskKind.Name {
		return subjects
	}
	if job, _, isOfJob := strings.Cut(about.Name, "."); isOfJob {
		subjects = append(subjects, meta.Key{Kind: v1.JobKind.Name, Name: job})
	}
	if service := serviceOfTask(about.Name, services); service != "" {
		subjects = append(subjects, meta.Key{Kind: v1.ServiceKind.Name, Name: service})
	}
	return subjects
}

// serviceOfTask returns the service of a task by the task's name, SERVICE-SLOT-COUNT or SERVICE-NODE-COUNT. The longest match
// wins, since the name of one service can start with that of another.
func serviceOfTask(task string, services map[string]bool) string {
	name, count, _ := strings.CutLast(task, "-")
	for isTask := strings.Trim(count, "0123456789") == ""; isTask; {
		if name, _, isTask = strings.CutLast(name, "-"); isTask && services[name] {
			return name
		}
	}
	return ""
}

func printEvents(p *ctl.Program, ctx context.Context, s store.Store, wants func(meta.Object) bool, goOn bool) error {
	var widths []int
	first := func(all []meta.Object) error {
		widths = printEventTable(p, all, wants)
		return nil
	}
	if !goOn {
		all, _, err := s.List(ctx)
		if err == nil {
			err = first(all)
		}
		return err
	}
	return resource.WatchChanges(p, ctx, s, first, func(c store.Change) error {
		if c.Object != nil && wants(c.Object) { // expired events are not news
			printer.Table{eventRow(p, c.Object)}.PrintAligned(p.Out, widths)
		}
		return nil
	})
}

// printEventTable prints the selected events and returns the column widths.
func printEventTable(p *ctl.Program, all []meta.Object, wants func(meta.Object) bool) []int {
	t := printer.Table{printer.TableHead(v1.EventKind, false)[1:]}
	for _, o := range printer.SortedByKind(v1.EventKind, all) {
		if wants(o) {
			t = append(t, eventRow(p, o))
		}
	}
	t.Print(p.Out)
	return t.Widths()
}

// eventRow omits the event's name, which means nothing to users.
func eventRow(p *ctl.Program, o meta.Object) []string {
	return printer.TableRow(v1.EventKind, o, "", false, p.Now())[1:]
}
