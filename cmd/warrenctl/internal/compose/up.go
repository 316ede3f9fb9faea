package compose

import (
	"cmp"
	"context"
	"strconv"
	"time"

	"github.com/urfave/cli/v2"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/build"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/resource"
	"warren.io/warren/cmd/warrenctl/internal/rollout"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/policy/composename"
)

func upCommand(action toAction) *cli.Command {
	return &cli.Command{Name: "up", Usage: "apply the project, and wait until it runs", ArgsUsage: "[SERVICE...]", Action: action((*call).up),
		Description: "With -d, this is apply --wait, but it also starts the tasks that are stopped or have exited.\n" +
			"With services, it is only for these and what they depend on.\n" +
			"Without -d or --wait it shows their logs until all have exited, and Ctrl-C stops them.",
		Flags: []cli.Flag{
			&cli.BoolFlag{Name: "detach", Aliases: []string{"d"}, Usage: "do not follow the logs"},
			&cli.BoolFlag{Name: "wait", Usage: "the same as --detach"},
			&cli.IntFlag{Name: "wait-timeout", Usage: "maximum `SECONDS` to wait (default: 5m after the last progress)"},
			&cli.BoolFlag{Name: "no-deps", Usage: "leave alone the services that the named ones depend on"},
			&cli.StringFlag{Name: "pull", Usage: "always, to pull newer images for all tags"},
			&cli.BoolFlag{Name: "build", Usage: "build the images, and send them to the cluster"},
			&cli.BoolFlag{Name: "no-build", Usage: "build no image, even if the cluster lacks it"},
			build.BuilderFlag(), resource.OnConflictFlag(), orphansFlag(), dryRunFlag(),
		}}
}

func (x *call) up() error {
	isDetached := x.c.Bool("detach") || x.c.Bool("wait") || x.p.IsPreview()
	apply := append([]string{"apply", "--wait=" + strconv.FormatBool(isDetached)},
		x.passOn("profile", "env-file", "build", "builder", resource.OnConflict)...)
	if x.c.Bool("build") && x.c.Bool("no-build") {
		return ctl.Usagef("use either --build or --no-build")
	}
	if pull := x.c.String("pull"); pull == "always" {
		apply = append(apply, "--pull")
	} else if x.c.IsSet("pull") {
		return ctl.Usagef("--pull %s: only always is possible here; for the others, write pull_policy in the services", pull)
	}
	if x.c.IsSet("wait-timeout") {
		apply = append(apply, "--timeout="+strconv.Itoa(x.c.Int("wait-timeout"))+"s")
	}
	if x.c.Bool("remove-orphans") {
		apply = append(apply, "--prune", "--force") // Docker removes them however many they are, and volumes stay
	}
	if x.c.Bool("dry-run") {
		apply = append(apply, "--dry-run")
	}
	if x.c.IsSet("project-name") {
		if _, err := x.project(); err != nil { // an empty name would mean that of the files
			return err
		}
		apply = append(apply, "--set="+x.c.String("project-name"))
	}
	files, err := x.files()
	if err != nil {
		return err
	}
	apply = append(apply, ctl.Collect(files, func(name string) string { return "--file=" + name })...)
	up := &resource.Up{Names: x.c.Args().Slice(), NoDeps: x.c.Bool("no-deps"), NoBuild: x.c.Bool("no-build")}
	apply = append(apply, ctl.Collect(up.Names, func(name string) string { return "--profile=" + composename.ProfilesOf(name) })...)
	x.c.Context = up.In(x.c.Context)
	if err = x.run(apply); isDetached || !up.IsCommitted {
		return err
	}
	s, clientErr := x.p.Client(x.c)
	if clientErr != nil {
		return cmp.Or(err, clientErr)
	}
	if err == nil {
		x.p.Note("Ctrl-C stops the services; up -d would leave them running")
		err = x.attach(s, up)
	}
	if x.c.Context.Err() != nil {
		return cmp.Or(x.stopInterrupted(s, up.Services), err)
	}
	return err
}

// These are how long an interrupted command tries to reach the cluster, and how long it then waits for tasks to stop. No
// further Ctrl-C ends that.
const (
	cleanupTimeout = 10 * time.Second
	stopTimeout    = 30 * time.Second
)

// stopInterrupted stops services after an interrupt. It prints its own error, since those of an interrupted verb are not shown.
func (x *call) stopInterrupted(s *client.Store, services []meta.Key) error {
	ctx := context.WithoutCancel(x.c.Context)
	timed, cancel := context.WithTimeout(ctx, cleanupTimeout)
	defer cancel()
	request := &rollout.RunRequest{Action: v1.RunStop, Services: services}
	err := request.Commit(x.p, timed, s)
	if err == nil {
		err = request.Wait(x.p, ctx, s, ctl.Timeout{Limit: stopTimeout, Total: true})
	}
	if err != nil {
		x.p.Note("warrenctl: cannot stop the services: %v\ntry: warrenctl compose down", err)
		return &ctl.ExitError{Code: ctl.CodeFailed}
	}
	return nil
}
