// Package images tells a node which images it must keep even if its disk is nearly full: those of services and their earlier
// revisions, those of jobs, standbys, upgrades and waiting revisions and, on a manager, those that users have pinned and the
// earlier imports that are in use.
package images

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/internal/trigger"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/policy/imagechoice"
)

// Name of the controller.
const Name = "agent/images"

// Controller works on all images at once.
type Controller struct {
	Host  host.ImageRetainer
	State *State // nil: each run starts from scratch
}

// Contract implements control.Controller.
func (Controller) Contract() control.Contract {
	return control.Contract{
		Name: Name, Runs: control.OnEveryNode,
		Reads: []control.Input{control.On(serviceChanged), {Kind: "ImageCopy"}, {Kind: "Cluster"},
			{Kind: "Job", Items: ifImagesChange(imagesOfJob)}, {Kind: "CronJob", Items: ifImagesChange(imagesOfJob)},
			{Kind: "Volume", Items: ifImagesChange(imagesOfVolume)},
			{Kind: "Upgrade", Items: ifImagesChange(releaseImages)}, {Kind: "Node", Items: ifImagesChange(imagesOfNode)},
			// An image in use is superseded only by a change of an ImageCopy or a Service.
			{Kind: "Task", Items: control.NoItems}},
	}
}

// serviceChanged ignores most changes of a service's status.
func serviceChanged(old, new *v1.Service) []string {
	isUpdate := old != nil && new != nil
	if isUpdate && slices.Equal(imagesOf(old), imagesOf(new)) {
		return nil
	}
	return control.One(old, new)
}

// ifImagesChange triggers a run if an object needs other images than before.
func ifImagesChange(images func(meta.Object) []string) trigger.Items {
	return func(old, new meta.Object) []string {
		if slices.Equal(images(old), images(new)) {
			return nil
		}
		return control.One(old, new)
	}
}

// Reconcile implements control.Controller.
func (c Controller) Reconcile(ctx context.Context, tx *control.Tx, _ string) (control.Result, error) {
	s := cmp.Or(c.State, &State{})
	services, known := control.ChangedSince[v1.Service](tx, s.cursor)
	copies, knownToo := control.ChangedSince[v1.ImageCopy](tx, s.cursor)
	jobs, jobsKnown := control.ChangedSince[v1.Job](tx, s.cursor)
	cronJobs, cronJobsKnown := control.ChangedSince[v1.CronJob](tx, s.cursor)
	volumes, volumesKnown := control.ChangedSince[v1.Volume](tx, s.cursor)
	nodes, nodesKnown := control.ChangedSince[v1.Node](tx, s.cursor)
	if slices.Contains([]bool{known, knownToo, jobsKnown, cronJobsKnown, volumesKnown, nodesKnown}, false) {
		*s = State{of: map[meta.Key][]string{}, users: map[string]int{}}
		services, copies = namesOf(tx, v1.ServiceKind.Name), namesOf(tx, v1.ImageCopyKind.Name)
		jobs, cronJobs = namesOf(tx, v1.JobKind.Name), namesOf(tx, v1.CronJobKind.Name)
		volumes, nodes = namesOf(tx, v1.VolumeKind.Name), namesOf(tx, v1.NodeKind.Name)
	}
	setUsers[v1.Job](tx, s, jobs, imagesOfJob)
	setUsers[v1.CronJob](tx, s, cronJobs, imagesOfJob)
	setUsers[v1.Volume](tx, s, volumes, imagesOfVolume)
	setUsers[v1.Node](tx, s, nodes, imagesOfNode)
	setUsers[v1.Upgrade](tx, s, []string{v1.UpgradeName}, releaseImages)
	setUsers[v1.Service](tx, s, services, func(o meta.Object) []string { return imagesOf(o.(*v1.Service)) })
	setUsers[v1.ImageCopy](tx, s, copies, pinnedImage)
	s.set(meta.Key{Kind: v1.TaskKind.Name}, earlierImports(tx))
	if keeper, ok := c.Host.(host.ImportKeeper); ok && (len(copies) > 0 || !knownToo) { // before the first Protect
		keeper.KeepImports(imports(tx))
	}
	if s.cursor = tx.Cursor(); s.told {
		return control.Result{}, nil
	}
	err := c.Host.Protect(ctx, append([]string{}, meta.SortedKeys(s.users)...))
	s.told = err == nil
	return control.Result{}, err
}

// imports returns the digests of the imported images. The copy on any manager may be the last.
func imports(tx *control.Tx) (digests []string) {
	for _, c := range control.List[v1.ImageCopy](tx) {
		if c.Spec.Imported {
			digests = append(digests, c.Spec.Digest)
		}
	}
	return digests
}

// earlierImports returns the images that a manager has copied for its backups. After a few failed updates, only tasks
// still name the one that serves.
func earlierImports(tx *control.Tx) (digests []string) {
	if !slices.ContainsFunc(control.List[v1.ImageCopy](tx), func(c *v1.ImageCopy) bool { return c.Spec.Imported }) {
		return nil // without a look at all tasks
	}
	for _, i := range imagechoice.Superseded(imagechoice.CollectImports(tx.Each), nil) {
		digests = append(digests, i.Digest)
	}
	return digests
}

func pinnedImage(o meta.Object) []string {
	if i := o.(*v1.ImageCopy); i.Spec.Pinned {
		return []string{i.Spec.Digest}
	}
	return nil
}

func setUsers[R any, P meta.Ptr[R]](tx *control.Tx, s *State, names []string, neededBy func(meta.Object) []string) {
	for _, name := range names {
		var images []string
		if o, ok := control.Get[R, P](tx, name); ok {
			images = neededBy(o)
		}
		s.set(meta.Key{Kind: meta.KindOf[R, P](), Name: name}, images)
	}
}

// imagesOfJob returns the images of a CronJob or an unfinished job, which may be nil. A CronJob needs them between its runs, too.
func imagesOfJob(o meta.Object) []string {
	t := v1.LiveTemplateOf(o)
	if t == nil {
		return nil
	}
	s := &v1.Service{Spec: v1.ServiceSpec{TaskTemplate: *t}}
	if j, ok := o.(*v1.Job); ok {
		s.Status.Image.Digest = j.Status.ImageDigest // its next tasks run this, whatever the tag means by then
	}
	return imagesOf(s)
}

func namesOf(tx *control.Tx, kind string) (names []string) {
	tx.Each(kind, func(o meta.Object) { names = append(names, o.Key().Name) })
	return names
}

// State remembers who needs which image, so that a run looks only at changes. The zero value is empty.
type State struct {
	cursor control.Cursor
	of     map[meta.Key][]string
	users  map[string]int // by image
	told   bool           // the host has the images of users
}

func (s *State) set(user meta.Key, images []string) {
	for _, image := range images {
		if s.users[image]++; s.users[image] == 1 {
			s.told = false
		}
	}
	for _, image := range s.of[user] {
		if s.users[image]--; s.users[image] == 0 {
			delete(s.users, image)
			s.told = false
		}
	}
	if s.of[user] = images; len(images) == 0 {
		delete(s.of, user)
	}
}

// imagesOf returns the images of a service: by name until the name is resolved, and by digest, including earlier ones.
func imagesOf(s *v1.Service) []string {
	out := slices.Concat(s.Spec.AllImages(), s.Status.PreviousContainerImages, s.Status.Image.Containers)
	for _, image := range out {
		if _, digest, ok := strings.Cut(image, "@"); ok {
			out = append(out, digest)
		}
	}
	for _, image := range s.Spec.AllImages() {
		// The ImageCopy of a tag goes with its image, and nothing else shows that an earlier import has no registry.
		if tag, _, ok := strings.Cut(image, "@"); ok {
			out = append(out, tag)
		}
	}
	if d := s.Status.Image.Digest; d != "" {
		out = append(out, d)
	}
	return append(out, s.Status.PreviousImages...)
}
