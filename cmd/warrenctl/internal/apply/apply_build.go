package apply

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/build"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/images"
	"warren.io/warren/cmd/warrenctl/internal/resource"
	"warren.io/warren/runtime/compose"
	"warren.io/warren/runtime/explain/rollouts"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/store"
)

func buildFlags() []cli.Flag {
	return []cli.Flag{
		&cli.BoolFlag{Name: "build", Usage: "build the images of Compose services that have the key build, and send them to the cluster"},
		build.BuilderFlag(),
	}
}

// checkBuildFlag refuses --build where it cannot do what the user expects.
func checkBuildFlag(c *cli.Context, x *change) error {
	switch {
	case !c.Bool("build"):
		return nil
	case x.p.Upload != nil:
		return errors.New("uploaded files cannot be built")
	case len(x.read.Projects) == 0:
		return ctl.WithHint(ctl.Usagef("--build needs a Compose file"), "docker save IMAGE | warrenctl image import -, then apply --pull")
	}
	return nil
}

// buildImages builds what the flags ask for, and warns of the other builds. The result has to be closed.
func (x *change) buildImages(c *cli.Context) (*build.Images, error) {
	services := resource.All[*v1.Service](x.objects)
	builds := slices.DeleteFunc(x.read.Builds(), func(b compose.Build) bool {
		return !slices.ContainsFunc(services, func(svc *v1.Service) bool { return build.Uses(svc, b) })
	})
	if len(builds) == 0 {
		return &build.Images{}, nil
	}
	r := build.Request{All: x.read.Builds(), Services: resource.All[*v1.Service](x.read.Objects()), Builder: c.String("builder"),
		Pull: c.Bool("pull"), DryRun: x.mode != realRun}
	up := resource.UpOf(c.Context)
	if c.Bool("build") || up != nil && !up.NoBuild {
		state, _, err := x.s.Only(v1.NodeKind.Name, v1.ImageCopyKind.Name, v1.ClusterKind.Name).List(c.Context)
		if err != nil {
			return nil, err
		}
		r.Nodes = resource.All[*v1.Node](state)
		r.ClusterID = cmp.Or(resource.Find[*v1.Cluster](state, v1.ClusterName), &v1.Cluster{}).Spec.ID
		r.Wanted = slices.DeleteFunc(slices.Clone(builds), func(b compose.Build) bool {
			if c.Bool("build") || b.IsAlways {
				return false
			}
			return hasImage(state, b.Image) || !b.IsUnnamed && x.mayPull(c.Context, b, services)
		})
	}
	images, err := x.runBuilds(c.Context, r)
	if errors.Is(err, build.ErrNoBuilder) && !c.Bool("build") { // the image may come in another way
		x.p.Note("warning: %v", err)
		images, err, r.Wanted = &build.Images{}, nil, nil
	}
	if err == nil && len(r.Wanted) == 0 {
		err = x.checkImagesExist(c.Context, builds)
	}
	for _, w := range x.read.Warnings {
		isAbout := func(b compose.Build) bool { return b.Path == w.Path }
		if slices.ContainsFunc(builds, isAbout) && !slices.ContainsFunc(r.Wanted, isAbout) {
			x.p.Note("warning: %s", w)
		}
	}
	return images, err
}

// checkImagesExist is for when nothing is built. It refuses to give a deployed service another image that neither the
// cluster nor any registry has.
func (x *change) checkImagesExist(ctx context.Context, builds []compose.Build) error {
	for _, b := range builds {
		if !b.IsUnnamed {
			continue
		}
		stored, err := x.s.Get(ctx, meta.Key{Kind: v1.ServiceKind.Name, Name: b.Service})
		if errors.Is(err, store.ErrNotFound) {
			continue
		} else if err != nil {
			return err
		}
		runs, _, _ := strings.Cut(stored.(*v1.Service).Spec.Image, "@")
		if v1.ImageName(runs) == v1.ImageName(b.Image) {
			continue
		}
		state, _, err := x.s.Only(v1.NodeKind.Name, v1.ImageCopyKind.Name).List(ctx)
		if err != nil {
			return err
		}
		if !hasImage(state, b.Image) {
			return ctl.WithHint(fmt.Errorf("service/%s would get the image %s, which the cluster lacks", b.Service, b.Image),
				"--build; or, to keep what it runs: warrenctl image tag %s %s", runs, b.Image)
		}
	}
	return nil
}

// pullTimeout is how long compose up waits for a registry before it builds instead.
const pullTimeout = 20 * time.Second

// mayPull reports whether the image of a build may come from its registry. Docker, too, builds only after a pull has failed.
func (x *change) mayPull(ctx context.Context, b compose.Build, services []*v1.Service) bool {
	neverPulls := func(svc *v1.Service) bool {
		return build.Uses(svc, b) && v1.PullPolicyOf(&svc.Metadata, "") == v1.PullNever
	}
	if slices.ContainsFunc(services, neverPulls) {
		return false
	}
	if !x.mayWrite() || v1.ImageDigest(b.Image) != "" { // this user may not ask, or no build could stand in
		return true
	}
	limited, cancel := context.WithTimeout(ctx, pullTimeout)
	defer cancel()
	registry, err := images.NewRegistryClient(x.p, limited, x.s, "")
	if err != nil || registry.Resolve(limited, b.Image) != "" || ctx.Err() != nil {
		return true
	}
	x.p.Note("the cluster lacks %s and cannot pull it, so it is built; --no-build would wait for the registry", b.Image)
	return false
}

// hasImage reports whether the cluster has imported an image, or a node has it.
func hasImage(all []meta.Object, ref string) bool {
	name := v1.ImageName(ref)
	return slices.ContainsFunc(all, func(o meta.Object) bool {
		switch o := o.(type) {
		case *v1.ImageCopy:
			return v1.ImageName(o.Spec.Name) == name
		case *v1.Node:
			return slices.Contains(o.Status.Images, name)
		}
		return false
	})
}

// runBuilds first has the cluster check the change, so that a refusal costs no build and leaves no image.
func (x *change) runBuilds(ctx context.Context, r build.Request) (*build.Images, error) {
	if len(r.Wanted) == 0 {
		return &build.Images{}, nil
	}
	if x.mode == realRun {
		if err := x.rehearse(ctx); err != nil {
			return nil, err
		}
		if err := x.checkImageNames(ctx, r.Wanted); err != nil {
			return nil, err
		}
	}
	return build.Run(x.p, ctx, r)
}

// checkImageNames asks whether a user who is limited to projects may import under some names. The cluster checks that
// for a tag, too, before it looks for the image, and no image has this digest.
func (x *change) checkImageNames(ctx context.Context, builds []compose.Build) error {
	projects, err := x.s.Membership.Projects(ctx)
	if err != nil || len(projects) == 0 {
		return err
	}
	for _, b := range builds {
		if _, err := x.s.Host.TagImage(ctx, b.Image+"@sha256:"+strings.Repeat("0", 64), b.Image); errors.Is(err, store.ErrForbidden) {
			return fmt.Errorf("cannot send a build of %s: %w", b.Service, err)
		}
	}
	return nil
}

// pinBuilds has the services that run a built image name its digest, whether it was built now or imported earlier. New
// code is then a change of the template: it is part of the one commit, --wait judges it, and an undo takes it back.
// A service that runs that content under the bare tag stays as it is. pullsAll says that the user wants all tags pulled.
func (x *change) pinBuilds(ctx context.Context, built *build.Images, pullsAll bool) error {
	builds := x.read.Builds()
	if len(builds) == 0 {
		return nil
	}
	tags, err := rollouts.ReadTags(ctx, x.s.Only(v1.ImageCopyKind.Name))
	if err != nil {
		return err
	}
	fresh := map[string]string{} // what this command has built or pulled
	maps.Copy(fresh, built.Digests)
	for _, svc := range resource.All[*v1.Service](x.objects) {
		tag := v1.Tag{Image: svc.Spec.Image}
		if v1.ImageDigest(tag.Image) != "" || !slices.ContainsFunc(builds, func(b compose.Build) bool { return build.Uses(svc, b) }) {
			continue
		}
		was := &v1.Service{}
		if stored, err := x.s.Get(ctx, svc.Key()); err == nil {
			was = stored.(*v1.Service)
		} else if !errors.Is(err, store.ErrNotFound) {
			return err
		}
		isBare := was.Spec.Image == tag.Image
		digest := tags.History(was).Imported(tag)
		needsPin := strings.HasPrefix(was.Spec.Image, tag.Image+"@") || isBare && tags.Moved(was, tag) != ""
		name := v1.ImageName(tag.Image)
		hasRegistry := slices.ContainsFunc(builds, func(b compose.Build) bool { return build.Uses(svc, b) && !b.IsUnnamed })
		if fresh[name] == "" && digest != "" && hasRegistry {
			if fresh[name], err = x.pullOverBuild(ctx, svc, digest, pullsAll); err != nil {
				return err
			}
		}
		if now := fresh[name]; now != "" {
			digest, needsPin = now, !isBare || was.Status.Image.Digest != now || manifest.RollbackOf(was) != nil
		}
		if needsPin && digest != "" {
			svc.Spec.Image += "@" + digest
			x.pinned = append(x.pinned, svc.Key())
		}
	}
	return nil
}

// pullOverBuild is for a service whose tag names a build with a digest. If the user asks for what the registry has, it
// returns that, and otherwise "".
func (x *change) pullOverBuild(ctx context.Context, svc *v1.Service, digest string, pullsAll bool) (string, error) {
	policy := v1.PullPolicyOf(&svc.Metadata, "")
	alwaysPulls := policy == v1.PullAlways && x.mayWrite()
	if policy == v1.PullNever || !pullsAll && !alwaysPulls {
		return "", nil
	}
	registry, err := images.NewRegistryClient(x.p, ctx, x.s, "")
	if err != nil {
		return "", err
	}
	registry.DryRun = x.mode != realRun
	if digest, err = registry.PullOverBuild(ctx, svc.Spec.Image, digest); err != nil {
		return "", goOnWithoutPull(x.p, ctx, svc, err, pullsAll)
	}
	return digest, nil
}
