package compose

import (
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/resource"
)

// lifecycleCommands returns those that start and stop what is deployed.
func lifecycleCommands(action toAction) []*cli.Command {
	return []*cli.Command{
		{Name: "restart", Usage: "replace the tasks of the project, and wait until they run", ArgsUsage: "[SERVICE...]",
			Description: "Without services, this leaves out those of inactive profiles.",
			Action:      action((*call).restart)},
	}
}

// restart restarts the named services, or else those of the active profiles.
func (x *call) restart() error {
	verb := []string{"restart", "--wait"}
	st, err := x.openStack(x.readsFiles() && !x.c.Args().Present())
	if err != nil {
		return err
	}
	if x.c.Args().Present() {
		return st.run(verb, x.services()...)
	}
	var names []string
	for _, s := range resource.All[*v1.Service](st.index.Deployed(string(st.project))) {
		if st.isActive(s) {
			names = append(names, ctl.RefName(s.Kind, s.Metadata.Name))
		}
	}
	if len(names) == 0 {
		return st.project.Lacks("services of the active profiles")
	}
	return x.run(verb, names...)
}

// isActive reports whether a command without names is for a service.
func (st *stack) isActive(s *v1.Service) bool {
	if st.read != nil {
		return slices.ContainsFunc(st.read.Objects(), func(o meta.Object) bool { return o.Key() == s.Key() })
	}
	own := resource.Profiles(s)
	if len(own) == 0 {
		return !resource.MayBeTool(s)
	}
	active := slices.Concat(st.c.StringSlice("profile"), strings.Split(st.setting("COMPOSE_PROFILES"), ","))
	return slices.ContainsFunc(active, func(profile string) bool { return profile == "*" || slices.Contains(own, profile) })
}
