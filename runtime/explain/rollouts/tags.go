package rollouts

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/policy/fence"
	"warren.io/warren/runtime/policy/imagechoice"
	"warren.io/warren/runtime/store"
)

// ImageOutdated is the reason of a finding: a service may not run what one of its tags means now.
const ImageOutdated manifest.FindingReason = "ImageOutdated"

// Tags finds the services of a change whose tags mean something else than they run.
type Tags struct {
	// IsForced makes all services follow their tags, and not only those whose pull policy is Always.
	IsForced bool
	// IsOnTrial says that the change may be taken back, which a restart would not be.
	IsOnTrial bool
	// Resolved has what the registries have said, by canonical name.
	Resolved map[string]string

	before map[string]*v1.ImageCopy // the records of the cluster before any pull, by canonical name
}

// ReadTags reads what the cluster knows of tags. After an error, the result knows of none.
func ReadTags(ctx context.Context, s store.Store) (*Tags, error) {
	t := &Tags{Resolved: map[string]string{}, before: map[string]*v1.ImageCopy{}}
	all, err := manifest.ListKinds(ctx, s, v1.ImageCopyKind.Name)
	for _, record := range only[*v1.ImageCopy](all) {
		t.before[v1.ImageName(record.Spec.Name)] = record
	}
	return t, err
}

func (t *Tags) record(name string) v1.ImageCopySpec {
	return cmp.Or(t.before[name], &v1.ImageCopy{}).Spec
}

// Pull calls pull for a tag of a service if the registry has to be asked. pull returns what the tag means there, and has
// a node fetch that unless it is the digest have.
func (t *Tags) Pull(ctx context.Context, s store.Store, svc *v1.Service, tag v1.Tag, pull func(have string) (string, error)) error {
	name, policy := v1.ImageName(tag.Image), v1.PullPolicyOf(&svc.Metadata, tag.Container)
	if !t.follows(svc, tag) || policy == v1.PullNever || t.record(name).Imported || t.Resolved[name] != "" {
		return nil
	}
	running := ""
	if o, err := s.Get(ctx, svc.Key()); err == nil && slices.Contains(o.(*v1.Service).Spec.Tags(), tag) {
		running = o.(*v1.Service).Status.Image.DigestOfTag(tag)
	} else if !policy.PrefersCache() {
		return nil // its first task asks, and has the login of the service
	}
	if record := t.record(name); record.Pulled && record.Digest != running {
		running = "" // the record has to follow, too
	}
	digest, err := pull(running)
	if err == nil {
		t.Resolved[name] = digest
	}
	return err
}

// Behind returns the tags for which the cluster has newer content than the service of a step runs, and whether it has to
// restart to follow them. One with a new template resolves its tags anyway.
func (t *Tags) Behind(step manifest.Step) (behind []v1.Tag, needsRestart bool) {
	was, existed := step.From.(*v1.Service)
	svc, stays := step.To.(*v1.Service)
	if !existed || !stays || step.Action == manifest.Deleted || !fence.SameTemplate(was, svc) {
		return nil, false
	}
	behind = slices.DeleteFunc(svc.Spec.Tags(), func(tag v1.Tag) bool { return t.Moved(was, tag) == "" })
	return behind, slices.ContainsFunc(behind, func(tag v1.Tag) bool { return t.follows(svc, tag) })
}

// Findings names the services of a plan that keep running an older content than the cluster has for one of their tags.
func (t *Tags) Findings(plan manifest.Plan) (all []manifest.Finding) {
	for _, step := range plan.Steps {
		if behind, needsRestart := t.Behind(step); len(behind) > 0 && !needsRestart {
			all = append(all, manifest.Finding{Reason: ImageOutdated, Object: step.Key, Message: fmt.Sprintf(
				"%s: the cluster has newer content for %s; to run it, apply with pull=true", refName(step.Key), behind[0].Image)})
		}
	}
	return all
}

// follows reports whether a service is to be restarted when one of its tags has moved.
func (t *Tags) follows(svc *v1.Service, tag v1.Tag) bool {
	return t.IsForced || !t.IsOnTrial && v1.PullPolicyOf(&svc.Metadata, tag.Container) == v1.PullAlways
}

// Moved returns what a tag means for the cluster now if a service runs something else, or "".
func (t *Tags) Moved(svc *v1.Service, tag v1.Tag) string {
	name := v1.ImageName(tag.Image)
	now, running := t.Resolved[name], svc.Status.Image.DigestOfTag(tag)
	if r := t.record(name); r.Imported {
		now = cmp.Or(now, r.Digest)
	}
	now = cmp.Or(now, t.History(svc).Pulled(tag))
	if running == "" || now == running || wasRejected(svc, now) {
		return ""
	}
	return now
}

// wasRejected reports whether a service was rolled back from an image. That differs from what runs, but is not newer.
func wasRejected(svc *v1.Service, digest string) bool {
	tried := slices.Concat(svc.Status.PreviousImages, svc.Status.PreviousContainerImages)
	isIt := func(image string) bool { return strings.HasSuffix(image, digest) }
	return manifest.RollbackOf(svc) != nil && slices.ContainsFunc(tried, isIt)
}

// History returns what the cluster knows about the tags of a service, including the pulls of this change.
func (t *Tags) History(svc *v1.Service) *imagechoice.History {
	return &imagechoice.History{Service: svc, Record: func(name string) *v1.ImageCopy {
		if digest := t.Resolved[v1.ImageName(name)]; digest != "" {
			return &v1.ImageCopy{Spec: v1.ImageCopySpec{Name: name, Digest: digest, Pulled: true}}
		}
		return t.before[v1.ImageName(name)]
	}}
}
