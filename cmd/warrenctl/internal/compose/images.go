package compose

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/build"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/images"
	"warren.io/warren/cmd/warrenctl/internal/resource"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/compose"
	"warren.io/warren/runtime/manifest/loader"
	"warren.io/warren/runtime/manifest/sops"
)

// imageCommands returns those that give the tags of a project new content, which the next up runs.
func imageCommands(action toAction) []*cli.Command {
	return []*cli.Command{
		{Name: "build", Usage: "build the images of the project, and send them to the cluster", ArgsUsage: "[SERVICE...]",
			Description: "The services keep their images until the next up.", Action: action((*call).build),
			Flags: []cli.Flag{
				&cli.StringSliceFlag{Name: "build-arg", Usage: "set the argument `NAME=VALUE`; can be repeated"},
				&cli.BoolFlag{Name: "no-cache", Usage: "do not use the builder's cache"},
				&cli.BoolFlag{Name: "pull", Usage: "pull the base images again"},
				&cli.BoolFlag{Name: "with-dependencies", Usage: "also build the services that the named ones depend on"},
				build.BuilderFlag(),
			}},
		{Name: "pull", Usage: "pull the images of the project into the cluster", ArgsUsage: "[SERVICE...]",
			Description: "The services keep their images until the next up. An image that can be built need not be in a registry.",
			Action:      action((*call).pull),
			Flags: []cli.Flag{
				&cli.BoolFlag{Name: "include-deps", Usage: "also pull for the services that the named ones depend on"},
				&cli.BoolFlag{Name: "ignore-buildable", Usage: "leave out the images that can be built"},
				&cli.BoolFlag{Name: "ignore-pull-failures", Usage: "exit with 0 even if an image cannot be pulled"},
				&cli.BoolFlag{Name: "quiet", Aliases: []string{"q"}, Usage: "do not print what was pulled"},
			}},
	}
}

// selected returns the outline of the files, and of that the named services, or else those of the active profiles.
func (x *call) selected(d *sops.Decrypter, withDependencies bool) (*loader.Result, []*v1.Service, error) {
	names := x.c.Args().Slice()
	read, err := x.loadWith(d, names)
	if err != nil {
		return nil, nil, err
	}
	ctl.PrintRemarks(x.p, read.Listing)
	model, err := read.Project.Model(names)
	if err != nil {
		return nil, nil, err
	}
	if len(names) == 0 || withDependencies {
		names = model.ServiceNames()
	}
	return read, slices.DeleteFunc(resource.All[*v1.Service](read.Objects()), func(svc *v1.Service) bool {
		written, _ := read.Project.Written(svc.Metadata.Name)
		return !slices.Contains(names, written.Name)
	}), nil
}

func (x *call) build() error {
	read, services, err := x.selected(sops.WithoutKeys(), x.c.Bool("with-dependencies"))
	if err != nil {
		return err
	}
	r := build.Request{Services: resource.All[*v1.Service](read.Objects()), Builder: x.c.String("builder"), Pull: x.c.Bool("pull"),
		DryRun: x.p.IsPreview()}
	for _, b := range read.Builds() {
		b.Flags = slices.Concat(b.Flags, x.passOn("build-arg", "no-cache"))
		if r.All = append(r.All, b); resource.Named(services, b.Service) != nil {
			r.Wanted = append(r.Wanted, b)
		}
	}
	if len(r.Wanted) == 0 {
		x.p.Note("nothing to build in the project %s", read.Project.Name)
		return nil
	}
	s, err := x.p.Client(x.c)
	if err != nil {
		return err
	}
	state, _, err := s.Only(v1.NodeKind.Name, v1.ClusterKind.Name).List(x.c.Context)
	if err != nil {
		return err
	}
	r.Nodes = resource.All[*v1.Node](state)
	r.ClusterID = cmp.Or(resource.Find[*v1.Cluster](state, v1.ClusterName), &v1.Cluster{}).Spec.ID
	images, err := build.Run(x.p, x.c.Context, r)
	if err != nil {
		return err
	}
	defer images.Close()
	if r.DryRun {
		return nil
	}
	return images.Send(x.c.Context, s)
}

func (x *call) pull() error {
	read, services, err := x.selected(sops.WithoutKeys(), x.c.Bool("include-deps"))
	if err != nil {
		return err
	}
	s, err := x.p.Client(x.c)
	if err != nil {
		return err
	}
	registry, err := images.NewRegistryClient(x.p, x.c.Context, s, "")
	if err != nil {
		return err
	}
	registry.DryRun, registry.Quiet = x.p.IsPreview(), x.c.Bool("quiet")
	leavesOut := func(b compose.Build) bool { return b.IsUnnamed || b.IsAlways || x.c.Bool("ignore-buildable") }
	var failed []error
	done := map[string]bool{}
	for _, svc := range services {
		name := svc.Spec.Image
		i := slices.IndexFunc(read.Builds(), func(b compose.Build) bool { return build.Uses(svc, b) })
		canBuild := i >= 0
		isOnlyBuilt := canBuild && leavesOut(read.Builds()[i])
		if isOnlyBuilt || v1.PullPolicyOf(&svc.Metadata, "") == v1.PullNever || done[v1.ImageName(name)] {
			continue
		}
		if pullsOnlyMissing(svc) && x.hasImage(s, svc) {
			x.p.Note("%s is not pulled: the cluster has it, and pull_policy is missing", name)
			continue
		}
		done[v1.ImageName(name)] = true
		switch err := registry.Refresh(x.c.Context, name, canBuild); {
		case err == nil:
		case x.c.Context.Err() != nil:
			return err
		case canBuild, x.c.Bool("ignore-pull-failures"):
			x.p.Note("warning: %s uses what the cluster has: %v", ctl.RefName(svc.Kind, svc.Metadata.Name), err)
		default:
			failed = append(failed, fmt.Errorf("%s: %w", ctl.RefName(svc.Kind, svc.Metadata.Name), err))
		}
	}
	return errors.Join(failed...)
}

// pullsOnlyMissing reports whether Docker would keep the image that it has. The policy has to be written for that.
func pullsOnlyMissing(svc *v1.Service) bool {
	isAsked := svc.Metadata.Annotations[v1.AnnotationPullPolicy] == string(v1.PullIfNotPresent)
	return isAsked && !strings.HasSuffix(v1.FullImageName(svc.Spec.Image), ":latest")
}

// hasImage reports whether the image of a service was pulled or imported, or the deployed service runs it.
func (x *call) hasImage(s *client.Store, svc *v1.Service) bool {
	record := images.Records(x.c.Context, s)[v1.ImageName(svc.Spec.Image)]
	o, _ := s.Get(x.c.Context, svc.Key()) // it need not be up
	was, ok := o.(*v1.Service)
	runsIt := ok && was.Spec.Image == svc.Spec.Image && was.Status.Image.Digest != ""
	return record.Imported || record.Pulled || runsIt
}
