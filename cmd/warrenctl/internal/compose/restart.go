package compose

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/resource"
	"warren.io/warren/cmd/warrenctl/internal/rollout"
)

// lifecycleCommands returns those that start and stop what is deployed.
func lifecycleCommands(action toAction) []*cli.Command {
	const profiles = "Without services, this leaves out those of inactive profiles."
	asks := func(what v1.RunAction) cli.ActionFunc {
		return action(func(x *call) error { return x.requestRun(what) })
	}
	graceFlag := func() cli.Flag {
		return &cli.IntFlag{Name: "timeout", Aliases: []string{"t"}, DefaultText: "stop_grace_period",
			Usage: "`SECONDS` from the stop signal until a task is killed"}
	}
	return []*cli.Command{
		{Name: "stop", Usage: "stop the tasks of the project, and keep their files", ArgsUsage: "[SERVICE...]", Action: asks(v1.RunStop),
			Description: "They stay stopped until start, restart or up.\n" + profiles,
			Flags:       []cli.Flag{graceFlag()}},
		{Name: "start", Usage: "start the tasks that are stopped or have exited", ArgsUsage: "[SERVICE...]", Action: asks(v1.RunStart),
			Description: "It also starts what the services depend on.\n" + profiles},
		{Name: "restart", Usage: "restart the tasks of the project, with their files and images", ArgsUsage: "[SERVICE...]",
			Action:      asks(v1.RunRestart),
			Description: "It also restarts the services that depend on them with restart: true.\n" + profiles,
			Flags:       []cli.Flag{graceFlag(), &cli.BoolFlag{Name: "no-deps", Usage: "restart only the named services"}}},
	}
}

// progressTimeout is how long a request may make no progress, besides its grace period.
const progressTimeout = 5 * time.Minute

// requestRun stops, starts or restarts services in place, and waits for that.
func (x *call) requestRun(action v1.RunAction) error {
	request, grace := &rollout.RunRequest{Action: action}, time.Duration(x.c.Int("timeout"))*time.Second
	if grace < 0 {
		return ctl.Usagef("--timeout %d is negative", x.c.Int("timeout"))
	}
	if x.c.IsSet("timeout") {
		request.Grace = new(meta.Duration(grace))
	}
	st, err := x.openStack(x.readsFiles() && !x.c.Args().Present())
	if err != nil {
		return err
	}
	services, err := st.concerned(action)
	if err != nil {
		return err
	}
	if len(services) == 0 && action != v1.RunStop {
		return st.project.Lacks("deployed services of the active profiles")
	}
	if action == v1.RunStart {
		if err := st.checkDependencies(services); err != nil {
			return err
		}
	}
	if action != v1.RunStop && x.readsFiles() {
		if err := st.checkDelivered(services); err != nil {
			return err
		}
	}
	x.p.IsBrief = true
	request.Services = ctl.Collect(services, (*v1.Service).Key)
	if err := request.Commit(x.p, x.c.Context, st.s); err != nil || x.p.DryRun {
		return err
	}
	return request.Wait(x.p, x.c.Context, st.s, ctl.Timeout{Limit: progressTimeout + grace})
}

// concerned returns the named services with those that an action takes along, or else those of the active profiles.
func (st *stack) concerned(action v1.RunAction) ([]*v1.Service, error) {
	all := resource.All[*v1.Service](st.index.Deployed(string(st.project)))
	if !st.c.Args().Present() {
		return slices.DeleteFunc(all, func(s *v1.Service) bool { return !st.isActive(s) }), nil
	}
	chosen, err := st.deployed(st.c.Args().Slice())
	restartsOthers := action == v1.RunRestart && !st.c.Bool("no-deps")
	for i := 0; i < len(chosen); i++ {
		for _, other := range all {
			isNeeded := action == v1.RunStart && dependsOn(chosen[i], other)
			follows := restartsOthers && restartsWith(other, chosen[i]) && st.isActive(other)
			if (isNeeded || follows) && !slices.Contains(chosen, other) {
				chosen = append(chosen, other)
			}
		}
	}
	return chosen, err
}

// checkDependencies refuses to start services that would wait for the health or the result of one that is not deployed.
func (st *stack) checkDependencies(services []*v1.Service) error {
	for _, s := range services {
		for _, on := range v1.OnServices(s.Spec.DependsOn) {
			isAwaited := !on.Optional && on.Condition != v1.DependsStarted
			if isAwaited && st.index.Get(on.Key()) == nil {
				return ctl.WithHint(fmt.Errorf("service %s depends on %s, which is not deployed", s.Metadata.Name, on.Service), "warrenctl compose up -d")
			}
		}
	}
	return nil
}

func dependsOn(s, other *v1.Service) bool {
	return slices.ContainsFunc(s.Spec.DependsOn, func(on v1.Dependency) bool { return on.Key() == other.Key() })
}

// restartsWith reports whether Docker would restart a service after another one.
func restartsWith(s, other *v1.Service) bool {
	asks := func(on v1.Dependency) bool { return on.Key() == other.Key() && on.Restart }
	return s.Spec.NamespaceOwner() == other.Metadata.Name || slices.ContainsFunc(s.Spec.DependsOn, asks)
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
