package compose

import (
	"slices"
	"time"

	"github.com/urfave/cli/v2"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/build"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/images"
	"warren.io/warren/cmd/warrenctl/internal/oneoff"
	"warren.io/warren/cmd/warrenctl/internal/resource"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/policy/composename"
	"warren.io/warren/runtime/policy/projects"
)

func runCommand(action toAction) *cli.Command {
	return &cli.Command{Name: "run", Usage: "run a command once, in a new task of a service", ArgsUsage: "[FLAGS] SERVICE [COMMAND [ARG...]]",
		Description: "The task has the image, variables, mounts and networks that the files give the service now, but no published ports.\n" +
			"What the service depends on is brought up first. The service itself stays as it is.\n" +
			"This creates a Job as warrenctl run does, with the same streams, signals and exit codes. Without --rm it stays until down.",
		Action: action((*call).runOnce),
		Flags: slices.Concat(processFlags(), []cli.Flag{
			&cli.BoolFlag{Name: "rm", Usage: "delete the job when it has finished"},
			&cli.BoolFlag{Name: "detach", Aliases: []string{"d"}, Usage: "print the name of the task once it has started, and do not attach"},
			&cli.StringFlag{Name: "entrypoint", Usage: "`COMMAND` in place of the entry point and the command"},
			&cli.StringFlag{Name: "name", Usage: "`NAME` of the job, after that of the project"},
			&cli.BoolFlag{Name: "no-deps", Usage: "leave alone the services that it depends on"},
			&cli.BoolFlag{Name: "build", Usage: "build the images first, and send them to the cluster"},
			build.BuilderFlag(), resource.OnConflictFlag(),
		})}
}

// startTimeout is how long the task of run may take to start, after its dependencies are up.
const startTimeout = 30 * time.Minute

func (x *call) runOnce() error {
	if !x.c.Args().Present() {
		return ctl.WithHint(ctl.Usagef("missing service"), "warrenctl compose run --rm SERVICE COMMAND")
	}
	o, err := x.overrides()
	if err != nil {
		return err
	}
	withheld := &resource.OneOff{Check: checkOneOff}
	project, err := x.applyFor(withheld)
	if err != nil || x.p.IsPreview() {
		return err
	}
	s, err := x.p.Client(x.c)
	if err != nil {
		return err
	}
	x.keepRunningImage(s, withheld.Service)
	r, err := newOneOff(project, withheld, o)
	if err != nil {
		return err
	}
	x.deleteAbandoned(s, project)
	r.Remove, r.Detach, r.Timeout = x.c.Bool("rm"), x.c.Bool("detach"), startTimeout
	return oneoff.Start(x.p, x.c.Context, s, r)
}

// applyFor brings up what a service needs, as up would. Stdout belongs to the program, so the messages go to stderr.
func (x *call) applyFor(withheld *resource.OneOff) (resource.Project, error) {
	files, err := x.files()
	if err != nil {
		return "", err
	}
	name := x.c.Args().First()
	apply := slices.Concat([]string{"apply", "--wait", "--profile=" + composename.ProfilesOf(name)},
		x.passOn("profile", "env-file", "build", "builder", resource.OnConflict), ctl.Collect(files, func(file string) string { return "--file=" + file }))
	if x.c.IsSet("project-name") {
		if _, err := x.project(); err != nil { // an empty name would mean that of the files
			return "", err
		}
		apply = append(apply, "--set="+x.c.String("project-name"))
	}
	up := &resource.Up{Names: []string{name}, NoDeps: x.c.Bool("no-deps"), OneOff: withheld}
	out := x.p.Out
	x.p.Out = x.p.Err
	defer func() { x.p.Out = out }()
	x.c.Context = up.In(x.c.Context)
	err = x.run(apply)
	return up.Project, err
}

// keepRunningImage has a one-off run what the deployed service runs, unless the tag has been given other content since.
// A node's own tag may be older, and the registry's newer.
func (x *call) keepRunningImage(s *client.Store, svc *v1.Service) {
	record := images.Records(x.c.Context, s)[v1.ImageName(svc.Spec.Image)]
	isDecided := record.Imported || record.Pulled || v1.ImageDigest(svc.Spec.Image) != ""
	if isDecided || !v1.PullPolicyOf(&svc.Metadata, "").PrefersCache() {
		return
	}
	o, _ := s.Get(x.c.Context, svc.Key()) // it need not be up
	was, ok := o.(*v1.Service)
	runsTag := ok && was.Spec.Image == svc.Spec.Image && manifest.RollbackOf(was) == nil
	if runsTag && was.Status.Image.Digest != "" {
		svc.Spec.Image += "@" + was.Status.Image.Digest
	}
}

// deleteAbandoned deletes what was made for one-offs whose jobs the cluster has deleted, after -d --rm or a killed client.
// What fails is left to the next run, or to down.
func (x *call) deleteAbandoned(s *client.Store, project resource.Project) {
	kinds := []string{v1.JobKind.Name, v1.SecretKind.Name, v1.ConfigKind.Name, v1.VolumeKind.Name}
	all, _, _ := s.Filter(client.Filter{Kinds: kinds, Labels: composename.OneOffLabel + "=True"}).List(x.c.Context)
	var used []meta.Key
	for _, job := range resource.All[*v1.Job](all) {
		used = append(append(used, job.Key()), projects.References(job)...)
	}
	for _, o := range all {
		if composename.Label(composename.OriginOf(o).Project) == string(project) && !slices.Contains(used, o.Key()) {
			_, _ = s.Commit(x.c.Context, resource.DeleteOp(o.Key()))
		}
	}
}
