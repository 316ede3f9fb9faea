// Package build builds the images of Compose services with docker, podman or buildah, and sends them to a cluster.
package build

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"runtime"
	"slices"
	"strings"
	"sync"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/images"
	"warren.io/warren/cmd/warrenctl/internal/printer"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/compose"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/manifest"
)

// Request says what to build, and for which cluster.
type Request struct {
	// Wanted are the builds to make, and All those of the files, which they may need as bases.
	Wanted, All []compose.Build
	// Services are all of the files. They and the Nodes decide the platforms.
	Services  []*v1.Service
	Nodes     []*v1.Node
	ClusterID string
	// Builder is the value of BuilderFlag.
	Builder string
	// Pull pulls the base images again. With DryRun, the user's tags in the builder stay as they are.
	Pull, DryRun bool
}

// Images are the results of a Request, in temporary files. The zero value has none.
type Images struct {
	// Digests are by v1.ImageName.
	Digests map[string]string

	Request
	p       *ctl.Program
	builder builder
	dir     string
	files   []*os.File
	list    []builtImage
	archive *os.File // has all of the list
	dialect dialect
	// ownState is in tags that no other command uses, and ids has the image that each of them got.
	ownState string
	ids      map[string]string
}

type builtImage struct {
	compose.Build
	platforms []string
}

// building makes the sites of site each take turns, so that the later ones get the same image from the builder's cache.
var building sync.Mutex

// Run builds images without touching the cluster. The result has to be closed.
func Run(p *ctl.Program, ctx context.Context, r Request) (_ *Images, err error) {
	x := &Images{Request: r, p: p, Digests: map[string]string{}, ids: map[string]string{}, ownState: "new-" + rand.Text()[:12]}
	if err := x.plan(); err != nil {
		return nil, err
	}
	if x.builder, err = findBuilder(p, ctx, r.Builder); err != nil {
		return nil, err
	}
	if x.dir, err = os.MkdirTemp(images.ScratchDir(p), "warren-build-"); err != nil {
		return nil, err
	}
	x.dialect = x.builder.dialect(ctx)
	building.Lock()
	defer building.Unlock()
	defer x.removeOwnTags(ctx)
	if err := x.packAll(ctx); err != nil {
		if ctx.Err() != nil { // the error of an interrupted command is not shown
			p.Note("nothing was sent or applied")
		}
		x.Close()
		return nil, err
	}
	return x, nil
}

// removeOwnTags leaves the images with the tags that the next build moves, so that they do not pile up.
func (x *Images) removeOwnTags(ctx context.Context) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), stopTimeout)
	defer cancel()
	for _, tag := range meta.SortedKeys(x.ids) {
		_ = x.builder.run(ctx, nil, "rmi", tag) // a failed build has made none
	}
}

// Close removes the files.
func (x *Images) Close() {
	for _, f := range x.files {
		_ = f.Close()
	}
	_ = os.RemoveAll(x.dir)
}

// plan finds the platforms of each image, and the mistakes that need no builder.
func (x *Images) plan() error {
	for _, b := range inOrder(x.Wanted) {
		if i := slices.IndexFunc(x.list, func(other builtImage) bool { return v1.ImageName(other.Image) == v1.ImageName(b.Image) }); i >= 0 {
			if first := x.list[i].Build; !slices.Equal(x.recipe(first, ""), x.recipe(b, "")) || first.Inline != b.Inline {
				return fmt.Errorf("%s and %s build the image %s in different ways; give each its own image", first.Service, b.Service, b.Image)
			}
			continue
		}
		if len(b.Problems) > 0 {
			return &manifest.Problems{List: b.Problems}
		}
		platforms, err := platformsFor(b, x.Services, x.Nodes)
		if err != nil {
			return err
		}
		ctl.PrintRemarks(x.p, manifest.Listing{Warnings: b.Warnings})
		x.list = append(x.list, builtImage{Build: b, platforms: platforms})
	}
	return nil
}

// inOrder puts each build after those of the services that it depends on, since it may use their images in ways that only
// the builder knows.
func inOrder(builds []compose.Build) []compose.Build {
	// What a service depends on includes all that those depend on, so it is more.
	return slices.SortedStableFunc(slices.Values(builds), func(a, b compose.Build) int { return len(a.DependsOn) - len(b.DependsOn) })
}

// recipe returns the arguments of the builder that decide what an image contains.
func (x *Images) recipe(b compose.Build, platform string) []string {
	args := append([]string{"--platform=" + platform}, x.dialect.translate(b.Flags)...)
	for _, name := range meta.SortedKeys(b.Bases) {
		args = append(args, "--build-context="+name+"=docker-image://"+x.tag(x.ownState, b.Bases[name], platform))
	}
	if b.Inline != "" {
		args = append(args, "--file=-")
	}
	return append(args, b.Context)
}

// tag returns a name in the builder that is only for this cluster.
func (x *Images) tag(state, service, platform string) string {
	cluster := sha256.Sum256([]byte(x.ClusterID))
	return fmt.Sprintf("localhost/warren/%s:%s-%s-%x", service, state, strings.ReplaceAll(platform, "/", "-"), cluster[:4])
}

// idOf returns the ID of what this command has built for a service.
func (x *Images) idOf(service, platform string) string {
	return x.ids[x.tag(x.ownState, service, platform)]
}

// build runs the builder for one platform, first for the bases. Any tag but its own may name an earlier build, or that of
// another command on this machine.
func (x *Images) build(ctx context.Context, b compose.Build, platform string) (err error) {
	own := x.tag(x.ownState, b.Service, platform)
	if _, isBegun := x.ids[own]; isBegun {
		return nil
	}
	if len(b.Problems) > 0 { // plan has not seen a base that is not wanted itself
		return &manifest.Problems{List: b.Problems}
	}
	x.ids[own] = ""
	bases, others, usesService := x.basesOf(b)
	for _, name := range meta.SortedKeys(bases) {
		if i := slices.IndexFunc(x.All, func(base compose.Build) bool { return base.Service == bases[name] }); i >= 0 {
			if err := x.build(ctx, x.All[i], platform); err != nil {
				return err
			}
		}
	}
	if x.dialect.hasContexts {
		b.Bases = bases
	}
	args := []string{"build"}
	for _, name := range append(x.namesOf(b, platform), x.tag("built", b.Service, platform), own) {
		args = append(args, "--tag="+name)
	}
	if x.dialect.loads {
		args = append(args, "--load")
	}
	switch pulls := x.Pull || b.Pull; {
	case pulls && !usesService:
		args = append(args, "--pull")
	case pulls: // the builder would ask a registry for the image of that service
		if err := x.pull(ctx, others, platform); err != nil {
			return err
		}
	}
	x.p.Note("building %s for %s with %s", b.Image, platform, x.builder.name())
	cmd := x.builder.command(ctx, append(args, x.recipe(b, platform)...)...)
	cmd.Env, cmd.Stdin, cmd.Stdout, cmd.Stderr = append(cmd.Env, b.Env...), strings.NewReader(b.Inline), x.p.Err, x.p.Err
	if err := cmd.Run(); err != nil {
		return fmt.Errorf("%s build: %w", x.builder.name(), cmp.Or(ctx.Err(), err))
	}
	x.ids[own], err = x.builder.idOf(ctx, own)
	return err
}

// basesOf returns the services whose images a build needs, by its names for them, and the other images that it names.
// A Dockerfile can name the image of a service like any other, which counts if this command builds that, too.
func (x *Images) basesOf(b compose.Build) (bases map[string]string, others []source, usesService bool) {
	bases = map[string]string{}
	maps.Copy(bases, b.Bases)
	for _, s := range sourcesOf(b) {
		switch i := slices.IndexFunc(x.list, func(other builtImage) bool { return makes(other.Build, s.image) }); {
		case i >= 0 && !makes(b, s.image):
			bases[s.name] = x.list[i].Service
		case slices.ContainsFunc(x.All, func(other compose.Build) bool { return makes(other, s.image) && other.Service != b.Service }):
			usesService = true // the builder has its last build
		default:
			others = append(others, s)
		}
	}
	return bases, others, usesService || len(bases) > 0
}

func makes(b compose.Build, image string) bool {
	return slices.ContainsFunc(append([]string{b.Image}, b.Tags...), func(name string) bool { return v1.ImageName(name) == v1.ImageName(image) })
}

// namesOf returns the user's tags for a build, which go to its first platform.
func (x *Images) namesOf(b compose.Build, platform string) []string {
	isFirst := func(i builtImage) bool { return i.Service == b.Service && i.platforms[0] == platform }
	if x.DryRun || !slices.ContainsFunc(x.list, isFirst) {
		return nil
	}
	return append([]string{b.Image}, b.Tags...)
}

func (x *Images) pull(ctx context.Context, images []source, platform string) error {
	for _, s := range images {
		args := []string{"pull", "--platform=" + platform, s.image}
		if s.choosesPlatform { // which is that of the builder, as a rule
			args = []string{"pull", s.image}
		}
		if err := x.builder.run(ctx, nil, args...); err != nil {
			return err
		}
	}
	return nil
}

// packAll builds the images, and writes their archive.
func (x *Images) packAll(ctx context.Context) (err error) {
	if x.archive, err = x.newFile(); err != nil {
		return err
	}
	archive := newLayout(x.archive)
	for _, i := range x.list {
		if err := x.pack(ctx, archive, i); err != nil {
			return err
		}
	}
	return archive.finish()
}

// pack builds an image for all its platforms, and adds it to the archive.
func (x *Images) pack(ctx context.Context, archive *layout, i builtImage) (err error) {
	for _, platform := range i.platforms {
		var variant *os.File
		if err = x.build(ctx, i.Build, platform); err == nil {
			variant, err = x.save(ctx, x.idOf(i.Service, platform))
		}
		if err == nil {
			err = errors.Join(archive.add(variant, platform), variant.Truncate(0))
		}
		if err != nil {
			return explain(fmt.Errorf("cannot build %s for %s, so nothing was applied: %w", i.Image, platform, err), platform)
		}
	}
	x.Digests[v1.ImageName(i.Image)] = archive.endImage(v1.FullImageName(i.Image))
	return nil
}

func explain(err error, platform string) error {
	if strings.Split(platform, "/")[1] == runtime.GOARCH {
		return err
	}
	return ctl.WithHint(err, "a base image for %s, and QEMU for its RUN steps; or keep the service off such nodes: warrenctl help build", platform)
}

func (x *Images) newFile() (*os.File, error) {
	f, err := os.CreateTemp(x.dir, "image-")
	if err == nil {
		x.files = append(x.files, f)
	}
	return f, err
}

func (x *Images) save(ctx context.Context, idOrTag string) (*os.File, error) {
	f, err := x.newFile()
	if err != nil {
		return nil, err
	}
	return f, x.builder.save(ctx, idOrTag, f)
}

// Send imports the images. The builder keeps each under a tag, as the base for the deltas of the next time.
func (x *Images) Send(ctx context.Context, s *client.Store) error {
	if len(x.list) == 0 {
		return nil
	}
	names := ctl.CommaList(x.list, func(i builtImage) string { return i.Image })
	if err := x.send(ctx, s, names); err != nil {
		x.p.Note("nothing was applied") // the error is not shown after Ctrl-C
		return fmt.Errorf("send %s: %w", names, err)
	}
	for _, i := range x.list {
		for _, platform := range i.platforms {
			if err := x.builder.run(ctx, nil, "tag", x.idOf(i.Service, platform), x.tag("sent", i.Service, platform)); err != nil {
				x.p.Note("warning: the next build of %s gets no deltas from this one: %v", i.Image, err)
			}
		}
	}
	return nil
}

// earlier returns the archives of the images that were last sent to this cluster.
func (x *Images) earlier(ctx context.Context) (all []*io.SectionReader) {
	for _, i := range x.list {
		for _, platform := range i.platforms {
			if f, err := x.save(ctx, x.tag("sent", i.Service, platform)); err == nil { // the first build has none
				if before, err := whole(f); err == nil {
					all = append(all, before)
				}
			}
		}
	}
	return all
}

// send makes one import. The node names its images only when it has all of them, so an interruption leaves no half of a release.
func (x *Images) send(ctx context.Context, s *client.Store, names string) error {
	archive, err := whole(x.archive)
	if err != nil {
		return err
	}
	progress := printer.Progress{Program: x.p, What: names}
	images, transfer, err := s.Host.ImportWithDeltas(ctx, client.DeltaImport{
		Archive: archive, Plain: archive, Earlier: x.earlier(ctx), TempDir: x.dir,
		Reached: func(position, size int64) { progress.Show(position, " of "+v1.Size(meta.Bytes(size))) },
		SendsWhole: func(what string, cause error) {
			progress.End()
			x.p.Note("%s: %s is sent without a delta: %v", names, what, cause)
		},
	}, host.ImportOptions{})
	if progress.End(); err != nil {
		return err
	}
	stored := map[string]string{}
	for _, i := range images {
		stored[v1.ImageName(i.Name)] = i.Digest
	}
	if !maps.Equal(stored, x.Digests) {
		return errors.New("the node has stored another image than was built")
	}
	lines := ctl.Collect(x.list, func(i builtImage) string {
		return fmt.Sprintf("image %s built: %.19s", i.Image, x.Digests[v1.ImageName(i.Image)])
	})
	x.p.Printf("%s; sent %s\n", strings.Join(lines, "\n"), v1.Size(meta.Bytes(transfer.Sent)))
	return nil
}
