package compose

import (
	"cmp"
	"encoding/json"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/get"
	"warren.io/warren/cmd/warrenctl/internal/resource"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/policy/composename"
)

func psCommand(action toAction) *cli.Command {
	return &cli.Command{Name: "ps", Usage: "list the tasks of the project", ArgsUsage: "[SERVICE...]", Action: action((*call).ps),
		Flags: []cli.Flag{
			&cli.BoolFlag{Name: "all", Aliases: []string{"a"}, Usage: "include the tasks that have ended, and those of run"},
			&cli.BoolFlag{Name: "quiet", Aliases: []string{"q"}, Usage: "print only their names"},
			&cli.BoolFlag{Name: "services", Usage: "print only the names of their services"},
			&cli.StringSliceFlag{Name: "status", Usage: "only those in this `STATE`: created, running, restarting, exited or removing"},
			&cli.StringFlag{Name: "format", Value: "table", Usage: "table, or json for one line per task with Docker's names of fields"},
		}}
}

// state is that of a task, in Docker's words.
type state string

const (
	created    state = "created"
	running    state = "running"
	restarting state = "restarting"
	exited     state = "exited"
	removing   state = "removing"
)

// states has two more that scripts may ask for, and that no task is in.
var states = []state{created, running, restarting, exited, removing, "paused", "dead"}

func stateOf(t *v1.Task) state {
	switch {
	case !t.Metadata.Deleted.IsZero():
		return removing
	case t.Status.Phase.Terminal():
		return exited
	case t.Status.PID != 0:
		return running
	case t.Status.ExitCode != nil:
		return restarting
	}
	return created
}

// container is a task as docker compose ps --format json describes it.
type container struct {
	ID       string `json:"ID"`
	Name     string `json:"Name"`
	Project  string `json:"Project"`
	Service  string `json:"Service"`
	Image    string `json:"Image"`
	State    state  `json:"State"`
	Health   string `json:"Health"`
	ExitCode int    `json:"ExitCode"`

	task     *v1.Task
	isOneOff bool
}

func healthOf(t *v1.Task) string {
	switch st := &t.Status; {
	case stateOf(t) != running, st.Ready && t.Spec.Readiness == nil:
		return ""
	case st.Ready:
		return "healthy"
	case st.Reason == v1.ReasonStarting || st.Reason == "":
		return "starting"
	}
	return "unhealthy"
}

func (x *call) ps() error {
	format, wanted := x.c.String("format"), ctl.Collect(x.c.StringSlice("status"), func(s string) state { return state(s) })
	if format != "table" && format != "json" {
		return ctl.WithHint(ctl.Usagef("--format %s: use table or json", format), "warrenctl ps --project NAME -o jsonpath=TEMPLATE")
	}
	if i := slices.IndexFunc(wanted, func(s state) bool { return !slices.Contains(states, s) }); i >= 0 {
		return ctl.Usagef("--status %s: use created, running, restarting, exited or removing", wanted[i])
	}
	st, err := x.openToRead()
	if err != nil {
		return err
	}
	all, err := st.containers(x.c.Args().Slice())
	if err != nil {
		return err
	}
	return st.printContainers(slices.DeleteFunc(all, func(c container) bool {
		if len(wanted) > 0 && !slices.Contains(wanted, c.State) {
			return true
		}
		needsAll := c.isOneOff || c.State == exited && len(wanted) == 0
		return needsAll && !x.c.Bool("all")
	}))
}

// containers returns the tasks of the named services, or of all, by name. One that has ended counts until it has a successor.
func (st *stack) containers(names []string) (found []container, _ error) {
	if _, err := st.deployed(names); err != nil {
		return nil, err
	}
	kinds := []string{v1.TaskKind.Name, v1.ServiceKind.Name, v1.JobKind.Name}
	all, _, err := st.project.View(st.s, client.Filter{Kinds: kinds}).List(st.c.Context)
	if err != nil {
		return nil, err
	}
	tasks := resource.Sorted[*v1.Task](v1.TaskKind, all)
	for _, t := range tasks {
		c := container{ID: t.Metadata.Name, Name: t.Metadata.Name, Project: st.name, Image: t.Spec.Image, State: stateOf(t), Health: healthOf(t),
			Service: st.serviceOf(v1.WorkloadOf(t), all), task: t, isOneOff: composename.IsOneOff(t)}
		if c.State != running {
			c.ExitCode = *cmp.Or(t.Status.ExitCode, new(0))
		}
		succeeds := func(next *v1.Task) bool { return v1.SameSlot(t, next) && next.Metadata.UID > t.Metadata.UID }
		isNamed := func(name string) bool {
			return composename.Label(name) == composename.Label(c.Service) || name == t.Spec.Service
		}
		isReplaced := c.State == exited && slices.ContainsFunc(tasks, succeeds)
		if !isReplaced && (len(names) == 0 || slices.ContainsFunc(names, isNamed)) {
			found = append(found, c)
		}
	}
	return found, nil
}

// serviceOf returns what the files call a workload.
func (st *stack) serviceOf(workload meta.Key, all []meta.Object) string {
	recorded := ""
	if i := slices.IndexFunc(all, func(o meta.Object) bool { return o.Key() == workload }); i >= 0 {
		recorded = all[i].Meta().Annotations[composename.ServiceLabel]
	}
	return cmp.Or(recorded, strings.TrimPrefix(workload.Name, string(st.project)+"-"))
}

func (st *stack) printContainers(all []container) error {
	tasks := ctl.Collect(all, func(c container) meta.Object { return c.task })
	switch {
	case st.c.Bool("quiet"):
		return get.PrintTasks(st.p, st.c.Context, st.project, "name", tasks)
	case st.c.Bool("services"):
		st.printSorted(ctl.Collect(all, func(c container) string { return c.Service }))
	case st.c.String("format") == "json":
		for _, c := range all {
			if err := json.NewEncoder(st.p.Out).Encode(c); err != nil {
				return err
			}
		}
	default:
		return get.PrintTasks(st.p, st.c.Context, st.project, "", tasks)
	}
	return nil
}

// printSorted prints each name once, on a line of its own.
func (x *call) printSorted(names []string) {
	for _, name := range slices.Compact(slices.Sorted(slices.Values(names))) {
		x.p.Printf("%s\n", name)
	}
}
