package v1

import (
	"cmp"
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
)

// PullPolicy says when the registry is asked to resolve a tag. Without a policy, each edit and restart of a service
// resolves it. An image that was pushed to the cluster or imported takes precedence under every policy.
type PullPolicy string

// The values of PullPolicy.
const (
	PullAlways       PullPolicy = "Always"       // each apply resolves the tag, too
	PullIfNotPresent PullPolicy = "IfNotPresent" // only if no node has the image
	PullNever        PullPolicy = "Never"
)

// PrefersCache reports whether an image that the cluster has is used without asking the registry.
func (p PullPolicy) PrefersCache() bool { return p == PullIfNotPresent || p == PullNever }

// Annotations about images. They are not fields of the spec, so adding one replaces no tasks.
const (
	// AnnotationPullPolicy has the PullPolicy of a Service and its tasks. With a dot and a name appended, it has that of an init
	// container or sidecar.
	AnnotationPullPolicy = "images.warren.io/pull-policy"
	// AnnotationContainerImages on a Task pins the images of its init containers and sidecars. It has a PinnedImages.
	AnnotationContainerImages = "images.warren.io/containers"
	// AnnotationLastImages on a Task has what its tags meant last in the cluster, for the case that no registry answers: the tag on its
	// node may be older. It has a PinnedImages.
	AnnotationLastImages = "images.warren.io/last"
	// AnnotationHealthcheck on a Service without readiness, and on its tasks, asks for the image's HEALTHCHECK if it has one. It has a
	// Readiness in JSON, or "none". A service gets it with its next template.
	AnnotationHealthcheck = "images.warren.io/healthcheck"
)

// PullPolicyKey returns the annotation with the policy of a container, or of the main one for "".
func PullPolicyKey(container string) string {
	if container == "" {
		return AnnotationPullPolicy
	}
	return AnnotationPullPolicy + "." + container
}

// PullPolicyOf returns the policy of a container of a service or task, or of the main one for "". Compose has a default of its own.
func PullPolicyOf(m *meta.Metadata, container string) PullPolicy {
	policy := PullPolicy(m.Annotations[PullPolicyKey(container)])
	if policy == "" && m.Annotations[AnnotationCompose] != "" {
		return PullIfNotPresent
	}
	return policy
}

// CheckMetadata implements meta.MetadataChecker.
func (*ServiceSpec) CheckMetadata(p *meta.Problems, m *meta.Metadata) { checkPullPolicies(p, m) }

// checkPullPolicies checks the annotations with pull policies: a misspelt Never must not reach the registry.
func checkPullPolicies(p *meta.Problems, m *meta.Metadata) {
	allowed := []string{string(PullAlways), string(PullIfNotPresent), string(PullNever)}
	for _, key := range meta.SortedKeys(m.Annotations) {
		if value := m.Annotations[key]; strings.HasPrefix(key, AnnotationPullPolicy) && !slices.Contains(allowed, value) {
			p.Add("metadata.annotations."+key, "%s", notAllowed(value, allowed))
		}
	}
}

// Tag is an image that a container names without a digest.
type Tag struct {
	Container string // "" for the main one
	Image     string
}

// Tags returns the images of a template that have to be resolved.
func (t *TaskTemplate) Tags() []Tag {
	all := []Tag{{Image: t.Image}}
	for _, c := range slices.Concat(t.InitContainers, t.Sidecars) {
		all = append(all, Tag{Container: c.Name, Image: c.Image})
	}
	return slices.DeleteFunc(all, func(t Tag) bool { return t.Image == "" || ImageDigest(t.Image) != "" })
}

// PinnedImages are tags with their digests, like web:1@sha256:..., sorted.
type PinnedImages []string

// PinnedIn returns the images in an annotation of a task.
func PinnedIn(t *Task, annotation string) PinnedImages {
	return strings.Fields(t.Metadata.Annotations[annotation])
}

// String returns the images as an annotation has them.
func (p PinnedImages) String() string { return strings.Join(p, " ") }

// Digest returns the digest of an image, or "".
func (p PinnedImages) Digest(image string) string {
	for _, pinned := range p {
		if name, digest, _ := strings.Cut(pinned, "@"); name == ImageName(image) {
			return digest
		}
	}
	return ""
}

// With returns a copy with the digest of an image, unless that is empty or the image has one.
func (p PinnedImages) With(image, digest string) PinnedImages {
	if digest == "" || ImageDigest(image) != "" || p.Digest(image) != "" {
		return p
	}
	out := append(slices.Clone(p), ImageName(image)+"@"+digest)
	slices.Sort(out)
	return out
}

// DigestOfTag returns what a tag of the template resolved to, or "".
func (i ServiceImage) DigestOfTag(tag Tag) string {
	if tag.Container == "" {
		return i.Digest
	}
	return i.Containers.Digest(tag.Image)
}

// GivenDigest returns the digest that a task was given for one of its tags, or "" if its node resolves the tag.
func GivenDigest(t *Task, tag Tag) string {
	if tag.Container == "" {
		return t.Spec.ImageDigest
	}
	return PinnedIn(t, AnnotationContainerImages).Digest(tag.Image)
}

// TaskDigest returns what one of its tags means for a task, or "" while that is unknown.
func TaskDigest(t *Task, tag Tag) string {
	reported := ServiceImage{Digest: t.Status.ImageDigest, Containers: t.Status.ContainerImages}
	return cmp.Or(GivenDigest(t, tag), reported.DigestOfTag(tag))
}

// ReasonImageFallback is the reason of the event that a service runs an image from the cache, since no registry has resolved its tag.
const ReasonImageFallback = "ImageFromCache"

// ReasonImageChanged is the reason of the event that a service gets other content under the same tag.
const ReasonImageChanged = "ImageChanged"

// FullImageName returns the name of an image as nodes store it, like docker.io/library/hello:latest.
func FullImageName(ref string) string {
	name := ImageName(ref)
	switch host, _, ok := strings.Cut(name, "/"); {
	case !ok:
		return "docker.io/library/" + name
	case strings.ContainsAny(host, ".:") || host == "localhost" || host != strings.ToLower(host):
		return name
	}
	return "docker.io/" + name
}

// pinsImage reports whether a task was given a digest in one of its annotations.
func pinsImage(t *Task, digest string) bool {
	all := slices.Concat(PinnedIn(t, AnnotationContainerImages), PinnedIn(t, AnnotationLastImages))
	return slices.ContainsFunc(all, func(ref string) bool { return ImageDigest(ref) == digest })
}

func checkImageReference(p *meta.Problems, at, ref string) {
	if len(ref) > 400 || !imageForm().MatchString(ref) {
		p.Add(at, "%q is not a valid image reference; write [host[:port]/]name[:tag][@sha256:digest] in lower case", ref)
	}
}
