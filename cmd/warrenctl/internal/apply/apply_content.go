package apply

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/resource"
	"warren.io/warren/cmd/warrenctl/internal/rollout"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/policy/fence"
	"warren.io/warren/runtime/policy/imagechoice"
)

// contentChange is a tag under which a service gets other content, or may get it.
type contentChange struct {
	image  v1.Tag
	before string
	choice imagechoice.Choice // without a digest if the registry decides, and has not answered
}

func (c contentChange) String() string {
	if c.choice.Digest == "" {
		return fmt.Sprintf("%s may change from %.19s because the tag is resolved again", imagechoice.TagOf(c.image), c.before)
	}
	return c.choice.Describe(c.image, c.before)
}

// contentChanges are by service.
type contentChanges map[meta.Key][]contentChange

// resolveTimeout is how long a report waits for registries. A site without a link is a normal case.
const resolveTimeout = 3 * time.Second

// newContent returns the tags that get other content when a plan is applied, and some of its services are restarted.
func (a *appliedImages) newContent(ctx context.Context, plan manifest.Plan, restarted []meta.Key) contentChanges {
	found := contentChanges{}
	var deadline time.Time
	resolve := func(image v1.Tag) string {
		if name := imagechoice.TagOf(image); a.tags.Resolved[name] != "" || a.connect(ctx) != nil {
			return a.tags.Resolved[name]
		}
		deadline = cmp.Or(deadline, time.Now().Add(resolveTimeout))
		limited, cancel := context.WithDeadline(ctx, deadline)
		defer cancel()
		return a.registry.Resolve(limited, image.Image)
	}
	for _, step := range plan.Steps {
		was, existed := step.From.(*v1.Service)
		svc, stays := step.To.(*v1.Service)
		if !existed || !stays || was.Status.Image.Template == "" {
			continue
		}
		if svc = meta.CloneOf(svc); slices.Contains(restarted, step.Key) {
			rollout.RestartSpec(a.p, svc)
		}
		if !fence.SameTemplate(was, svc) {
			found[step.Key] = a.contentOf(ctx, was, svc, resolve)
		}
	}
	return found
}

func (a *appliedImages) contentOf(ctx context.Context, was, svc *v1.Service, resolve func(v1.Tag) string) (changes []contentChange) {
	change := a.changeOf(ctx, was, svc)
	for _, image := range imagechoice.ImagesOf(&svc.Spec.TaskTemplate) {
		c := contentChange{image: image, before: change.Before(image), choice: change.Choose(image)}
		if c.before == "" {
			continue
		}
		prefersCache := v1.PullPolicyOf(&svc.Metadata, image.Container).PrefersCache()
		switch {
		case image.Container == "" && slices.Contains(a.pinned, svc.Key()):
			c.choice.Cause = "that is its newest build or import"
		case c.choice.Digest == "" && !prefersCache:
			c.choice.Digest = resolve(image)
		}
		if c.choice.Digest != c.before {
			changes = append(changes, c)
		}
	}
	return changes
}

// changeOf returns the step from a stored service to its new spec.
func (a *appliedImages) changeOf(ctx context.Context, was, svc *v1.Service) *imagechoice.Change {
	a.readState(ctx)
	svc.Status = was.Status
	change := &imagechoice.Change{History: *a.tags.History(svc)}
	change.Revisions = manifest.RevisionsOf(svc.Metadata.Name, a.state)
	for _, t := range resource.All[*v1.Task](a.state) {
		if t.Metadata.Owner.UID == was.Metadata.UID && t.Metadata.Deleted.IsZero() {
			change.Tasks = append(change.Tasks, t)
		}
	}
	change.Running = &v1.RevisionSpec{Hash: was.Status.Image.Template, Template: was.Spec.TaskTemplate,
		RestartedAt: was.Metadata.Annotations[v1.AnnotationRestartedAt]}
	for _, r := range change.Revisions {
		if r.Spec.Hash == change.Running.Hash {
			change.Running = &r.Spec
		}
	}
	return change
}

// readState reads what the choice of content depends on. Without it the choice knows less, and no apply fails for that.
func (a *appliedImages) readState(ctx context.Context) {
	if a.state == nil {
		a.state, _, _ = a.s.Only(v1.RevisionKind.Name, v1.TaskKind.Name).List(ctx)
	}
}

func (all contentChanges) note(p *ctl.Program, plan manifest.Plan) {
	for _, step := range plan.Steps {
		for _, c := range all[step.Key] {
			p.Note("%s: %s", ctl.RefName(step.Key.Kind, step.Key.Name), c)
		}
	}
}

// noteResults names the changes of content that have turned out otherwise than announced, or were not known.
func (all contentChanges) noteResults(p *ctl.Program, ctx context.Context, s *client.Store, plan manifest.Plan) {
	for _, step := range plan.Steps {
		announced, isUpdated := all[step.Key]
		if !isUpdated {
			continue
		}
		o, err := s.Get(ctx, step.Key)
		if err != nil {
			continue // the cluster has an event about it, too
		}
		svc := o.(*v1.Service)
		for _, tag := range svc.Spec.Tags() {
			before, now := svc.Status.Image.Before.Digest(tag.Image), svc.Status.Image.DigestOfTag(tag)
			isKnown := slices.ContainsFunc(announced, func(c contentChange) bool { return c.choice.Digest == now })
			if before != "" && now != "" && now != before && !isKnown && manifest.RollbackOf(svc) == nil {
				p.Note("%s: %s has changed from %.19s to %.19s", ctl.RefName(step.Key.Kind, step.Key.Name), imagechoice.TagOf(tag), before, now)
			}
		}
	}
}
