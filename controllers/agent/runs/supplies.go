package runs

import (
	"cmp"
	"fmt"
	"hash/fnv"
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/host"
)

// supply gives a new task its Secrets, Configs, remote volumes and images.
func (p *pass) supply(t *v1.Task) {
	keys, _ := t.Spec.TaskTemplate.Sources()
	for _, key := range keys {
		if s := (v1.Source{Kind: key.Kind, Name: key.Name}); t.Spec.Requires(key) || slices.Contains(p.cronJob.Status.Binding.Sources, s) {
			t.Spec.Sources = append(t.Spec.Sources, s)
		}
	}
	for m := range t.Spec.AllMounts() {
		if m.Share = p.share(m.Volume); m.Share == nil {
			continue
		}
		if s := (v1.Source{Kind: v1.SecretKind.Name, Name: m.Share.Credentials}); s.Name != "" && !slices.Contains(t.Spec.Sources, s) {
			t.Spec.Sources = append(t.Spec.Sources, s)
		}
	}
	t.Spec.ImageDigest = cmp.Or(t.Spec.ImageDigest, p.entry.Images.Digest(t.Spec.Image), p.cronJob.Status.Binding.Images.Digest(t.Spec.Image))
	t.Metadata.Annotate(v1.AnnotationContainerImages, p.entry.Images.String())
}

func (p *pass) share(volume string) *v1.Share {
	for _, s := range p.cronJob.Status.Binding.Shares {
		if s.Volume == volume {
			return &s.Share
		}
	}
	return nil
}

// obstacle returns why no task of a template can be created now, or "".
func (p *pass) obstacle(t *v1.TaskTemplate) string {
	if p.self().Spec.Drain != "" {
		return "the node is drained"
	}
	for m := range t.AllMounts() {
		if m.Volume == "" || p.share(m.Volume) != nil {
			continue
		}
		switch v, ok := control.Get[v1.Volume](p.tx, m.Volume); {
		case !ok || v.Status.Node != p.Node || len(v.Metadata.Finalizers) == 0 && !v.Status.Made:
			return fmt.Sprintf("volume %s is not on this node", m.Volume)
		case v1.MoveStopsTasks(v) || v.Status.Step.Turn != 0:
			return fmt.Sprintf("volume %s is being moved or restored", m.Volume)
		}
	}
	return ""
}

// pinned returns a task with the versions that the binding of its CronJob, which may be nil, has pinned.
func pinned(t *v1.Task, c *v1.CronJob) *v1.Task {
	for i, s := range t.Spec.Sources {
		if is := boundSource(c, s); is != s {
			t = meta.CloneOf(t)
			t.Spec.Sources[i] = is
			t.Metadata.Annotate(v1.AnnotationExactSources, "true")
		}
	}
	return t
}

func boundSource(c *v1.CronJob, s v1.Source) v1.Source {
	if c == nil {
		return s
	}
	if i := slices.IndexFunc(c.Status.Binding.Sources, func(x v1.Source) bool { return x.Key() == s.Key() }); i >= 0 {
		return c.Status.Binding.Sources[i]
	}
	return s
}

func (p *pass) delivery(s v1.Source) *v1.Delivery {
	s = boundSource(p.cronJob, s)
	d := v1.DeliveryFor(s, control.Where[v1.Delivery](p.tx, v1.ByNode, p.Node))
	if d != nil && s.Version > 0 && d.Spec.Source != s {
		return nil
	}
	return d
}

// undelivered returns which Secret or Config this node lacks, or "".
func (p *pass) undelivered() string {
	for _, s := range p.cronJob.Status.Binding.Sources {
		if p.delivery(s) == nil {
			return fmt.Sprintf("%s %s has not arrived yet", strings.ToLower(s.Kind), s.Name)
		}
	}
	return ""
}

// prefetch is a container that never starts. It fetches an image, and keeps it on the machine.
type prefetch struct {
	want host.Task
	seen imageState
}

// imageState is what matters of the host's state of a prefetch.
type imageState struct{ digest, failure string }

// prepareImages fetches the images of the template ahead of the runs, and returns which one is missing, or "". Tags are resolved again
// when the spec changes. Until then, and until the new image is here, runs need no registry.
func (p *pass) prepareImages(name string) (problem string) {
	c, e := p.cronJob, p.entry
	var fetched []int64
	var images v1.PinnedImages
	for i, tag := range imagesOf(&c.Spec.JobTemplate.TaskTemplate) {
		x := prefetch{want: p.prefetchOf(fmt.Sprintf("%s.image.%d", name, i), tag)}
		if old := p.images[name]; i < len(old) && old[i].want.UID == x.want.UID {
			x.seen = old[i].seen
		}
		digest, done := e.Images.Digest(tag.Image), slices.Contains(e.Fetched, x.want.UID)
		if !done && x.seen.digest != "" {
			digest, done = x.seen.digest, true
		}
		if done {
			fetched, x.want.ImageDigest = append(fetched, x.want.UID), cmp.Or(x.want.ImageDigest, digest)
		}
		if digest != "" && v1.ImageDigest(tag.Image) == "" {
			images = images.With(tag.Image, digest)
		}
		if x.seen.failure != "" {
			problem = cmp.Or(problem, fmt.Sprintf("cannot fetch image %s: %s", tag.Image, x.seen.failure))
		} else if !done {
			problem = cmp.Or(problem, fmt.Sprintf("image %s is being fetched", tag.Image))
		}
		p.prefetches = append(p.prefetches, x)
	}
	e.Fetched, e.Images = fetched, images
	return problem
}

// imagesOf returns the different images of a template, with or without a digest.
func imagesOf(t *v1.TaskTemplate) []v1.Tag {
	all := []v1.Tag{{Image: t.Image}}
	for _, c := range slices.Concat(t.InitContainers, t.Sidecars) {
		if c.Image != "" && !slices.ContainsFunc(all, func(x v1.Tag) bool { return x.Image == c.Image }) {
			all = append(all, v1.Tag{Container: c.Name, Image: c.Image})
		}
	}
	return all
}

func (p *pass) prefetchOf(name string, tag v1.Tag) host.Task {
	c := p.cronJob
	t := host.Task{Name: name, Service: name, Template: v1.TaskTemplate{Image: tag.Image, ImageCredentials: c.Spec.JobTemplate.ImageCredentials},
		ImageDigest: cmp.Or(v1.ImageDigest(tag.Image), c.Status.Binding.Images.Digest(tag.Image)),
		PullPolicy:  v1.PullPolicyOf(&c.Metadata, tag.Container), LastDigest: c.Status.Binding.LastImages.Digest(tag.Image)}
	if tag.Container == "" {
		t.Template.Platform = c.Spec.JobTemplate.Platform
	}
	t.Template.Default()
	h := fnv.New32a()
	fmt.Fprintln(h, c.Metadata.UID, c.Metadata.Generation, tag.Image, t.ImageDigest, t.PullPolicy)
	t.UID = int64(h.Sum32()) + 1
	if d := p.delivery(v1.Source{Kind: v1.SecretKind.Name, Name: t.Template.ImageCredentials}); d != nil {
		t.Sources = []host.Source{{Source: d.Spec.Source, Sealed: d.Spec.Sealed}}
	}
	return t
}

// Prefetch implements tasks.Local.
func (l Local) Prefetch(seen []host.State) (want []host.Task) {
	for _, name := range meta.SortedKeys(l.c.images) {
		for i := range l.c.images[name] {
			x := &l.c.images[name][i]
			at := slices.IndexFunc(seen, func(s host.State) bool { return s.Name == x.want.Name && s.UID == x.want.UID })
			var now imageState
			switch {
			case at < 0:
			case seen[at].Reason == v1.ReasonPrepared:
				now.digest = seen[at].ImageDigest
			case seen[at].Reason != "":
				now.failure = cmp.Or(x.seen.failure, seen[at].Message, seen[at].Reason) // the first one: each change is a commit
			}
			if now != x.seen {
				x.seen = now
				l.c.Wake(Name)
			}
			want = append(want, x.want)
		}
	}
	return want
}
