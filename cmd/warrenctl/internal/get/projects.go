package get

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/printer"
	"warren.io/warren/cmd/warrenctl/internal/resource"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/policy/health"
	"warren.io/warren/runtime/policy/projects"
	"warren.io/warren/runtime/store"
)

// projectState sums up the objects of a project.
type projectState struct {
	object          meta.Object // its settings, which are empty unless an admin has written some
	worst           health.Assessment
	services, ready int
	isDeployed      bool   // it has more than data and settings
	team            string // if that has another name
}

// getProjects lists the projects, which exist as soon as something belongs to them.
func getProjects(p *ctl.Program, c *cli.Context, s *client.Store, q *query) error {
	if c.Bool("watch") {
		return ctl.WithHint(ctl.Usagef("projects cannot be watched"), "warrenctl get services --watch --project NAME")
	}
	isStale := false
	ctx := store.WithStaleHandler(c.Context, func(is store.Stale) {
		isStale = true
		store.ReportStale(c.Context, is)
	})
	all, _, err := s.Only(append(health.AssessedKinds(), v1.ProjectKind.Name)...).List(ctx)
	if err != nil {
		return err
	}
	in := resource.InputOf(p, control.NewSnapshot(v1.Kinds, all, 0))
	in.Stale = isStale
	states := projectStates(in, all)
	var missing []error
	for _, key := range q.keys {
		if states[key.Name] == nil {
			missing = append(missing, ctl.WithHint(fmt.Errorf("project %q: %w", key.Name, store.ErrNotFound), "warrenctl get projects"))
		}
	}
	selector, _ := meta.ParseSelector(q.selector) // parseQuery has checked it
	var shown []meta.Object
	for name, state := range states {
		isNamed := q.wantsKey(state.object.Key()) && (q.project == "" || name == string(q.project))
		if isNamed && selector.Matches(state.object.Meta().Labels) && q.matches(state.object) {
			shown = append(shown, state.object)
		}
	}
	if len(shown) > 0 || len(missing) == 0 {
		q.kinds = []*meta.Kind{projectKindWith(states)}
		missing = append(missing, printObjects(p, q, shown))
	}
	return errors.Join(missing...)
}

func projectStates(in health.Input, all []meta.Object) map[string]*projectState {
	index, states := projects.NewIndex(all), map[string]*projectState{}
	stateOf := func(o meta.Object) *projectState {
		name := index.StackOf(o)
		if states[name] == nil {
			states[name] = &projectState{object: meta.New[v1.Project](name)}
		}
		if team := index.Of(o); team != name && team != "" {
			states[name].team = team
		}
		return states[name]
	}
	for _, o := range all {
		switch o := o.(type) {
		case *v1.Project:
			stateOf(o).object = o
		case *v1.Secret, *v1.Config:
			stateOf(o)
		}
	}
	for _, o := range health.Subjects(in) {
		state, a := stateOf(o), health.Assess(in, o)
		if a.Health > state.worst.Health {
			state.worst = a.Prefixed(ctl.RefName(o.Key().Kind, o.Key().Name) + ": ")
		}
		state.isDeployed = state.isDeployed || o.Key().Kind != v1.VolumeKind.Name
		if svc, ok := o.(*v1.Service); ok {
			state.services++
			if a.Health == health.Healthy || health.Serves(in, svc) {
				state.ready++
			}
		}
	}
	delete(states, "")
	return states
}

// projectKindWith returns the kind Project with columns for the states. Its own columns are about the ceiling.
func projectKindWith(states map[string]*projectState) *meta.Kind {
	column := func(name string, value func(*projectState) string) meta.Column {
		return meta.Column{Name: name, Value: func(o meta.Object, _ time.Time) string { return value(states[o.Key().Name]) }}
	}
	k := *v1.ProjectKind
	k.Columns = slices.DeleteFunc(slices.Clone(k.Columns), func(c meta.Column) bool { return c.Name == "AGE" })
	for i := range k.Columns {
		k.Columns[i].Name = "MAX-" + k.Columns[i].Name
	}
	var team []meta.Column
	if slices.ContainsFunc(slices.Collect(maps.Values(states)), func(s *projectState) bool { return s.team != "" }) {
		team = append(team, column("TEAM", func(s *projectState) string { return cmp.Or(s.team, s.object.Key().Name) }))
	}
	k.Columns = slices.Concat([]meta.Column{
		column("HEALTH", (*projectState).health),
		column("SERVICES", func(s *projectState) string { return fmt.Sprintf("%d/%d", s.ready, s.services) }),
	}, team, k.Columns, []meta.Column{
		column("MESSAGE", func(s *projectState) string { return ctl.Lines(s.worst.Message)[0] }),
	})
	return &k
}

func (s *projectState) health() string {
	if !s.isDeployed && s.worst.Health == health.Healthy {
		return "Empty"
	}
	return s.worst.Health.String()
}

// stateOfProject returns nil if nothing belongs to the project.
func stateOfProject(p *ctl.Program, name string, all []meta.Object) *projectState {
	return projectStates(resource.InputOf(p, control.NewSnapshot(v1.Kinds, all, 0)), all)[name]
}

// printProject prints what describe adds to the settings of a project.
func printProject(p *ctl.Program, name string, all []meta.Object) {
	if state := stateOfProject(p, name, all); state != nil {
		printer.Facts(p, "  ", [2]string{"health", state.health()}, [2]string{"cause", state.worst.Message},
			[2]string{"objects", "warrenctl get all --project " + name})
	}
}

// project returns the ceiling and the grants.
func (describer) project(o *v1.Project) [][2]string {
	limits := o.Spec.Limits
	var ceiling []string
	if limits.CPU > 0 {
		ceiling = append(ceiling, "cpu "+limits.CPU.String())
	}
	if limits.Memory > 0 {
		ceiling = append(ceiling, "memory "+v1.Size(limits.Memory))
	}
	lines := [][2]string{{"ceiling", cmp.Or(strings.Join(ceiling, ", "), "none")}}
	for field, value := range reflect.ValueOf(o.Spec.Grants).Fields() {
		if names, _ := value.Interface().([]string); len(names) > 0 {
			name, _, _ := strings.Cut(field.Tag.Get("json"), ",")
			lines = append(lines, [2]string{"grants." + name, strings.Join(names, ", ")})
		}
	}
	if len(lines) == 1 {
		lines = append(lines, [2]string{"grants", "none"})
	}
	return lines
}
