package jobplan

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
)

// Supplies are what the tasks of a template need from the cluster.
type Supplies struct {
	// Missing says what does not exist or cannot be used, or is "".
	Missing string

	sources []v1.Source
	remote  map[string]*v1.Volume
	lease   meta.Duration
	copies  map[string]v1.ImageCopySpec // by image
}

// Supply finds what a template needs. The contract of tx has to read Secret, Config, Volume, ImageCopy and Cluster.
func Supply(tx *control.Tx, t *v1.TaskTemplate) *Supplies {
	s := &Supplies{remote: map[string]*v1.Volume{}, copies: map[string]v1.ImageCopySpec{}}
	s.findSources(tx, t)
	s.findVolumes(tx, t)
	for _, tag := range t.Tags() {
		if i, ok := control.Get[v1.ImageCopy](tx, v1.ImageCopyKey(v1.FullImageName(tag.Image)).Name); ok {
			s.copies[tag.Image] = i.Spec
		}
	}
	s.lease = Lease(tx)
	return s
}

// Lease returns the lease of the only writer of a remote volume: it ends when a disconnected node counts as down.
func Lease(tx *control.Tx) meta.Duration {
	var cluster v1.ClusterSpec
	if c, ok := control.Get[v1.Cluster](tx, v1.ClusterName); ok {
		cluster = *meta.CloneOf(&c.Spec)
	}
	cluster.Default()
	return cluster.DownAfter
}

func (s *Supplies) miss(format string, args ...any) {
	s.Missing = cmp.Or(s.Missing, fmt.Sprintf(format, args...))
}

func (s *Supplies) findSources(tx *control.Tx, t *v1.TaskTemplate) {
	all, pinned := t.Sources()
	found := map[meta.Key]meta.Object{}
	for _, key := range all {
		o, kind := SourceOf(tx, key), strings.ToLower(key.Kind)
		if o == nil {
			if t.Requires(key) {
				s.miss("%s %s does not exist; create it: warrenctl create %s %s --from-file KEY=FILE", kind, key.Name, kind, key.Name)
			}
			continue
		}
		source := v1.Source{Kind: key.Kind, Name: key.Name}
		if slices.Contains(pinned, key) {
			source.Version = v1.ContentVersion(o)
		}
		found[key], s.sources = o, append(s.sources, source)
	}
	for _, use := range t.SourceUses() {
		if o := found[use.From]; o != nil && use.Key != "" && !use.Optional && !v1.HasKey(o, use.Key) {
			s.miss("%s %s has no key %s, which %s names; add it there", strings.ToLower(use.From.Kind), use.From.Name, use.Key, use.Place)
		}
	}
}

// SourceOf returns a Secret or Config, or nil.
func SourceOf(tx *control.Tx, key meta.Key) meta.Object {
	if key.Kind == v1.ConfigKind.Name {
		if o, ok := control.Get[v1.Config](tx, key.Name); ok {
			return o
		}
	} else if o, ok := control.Get[v1.Secret](tx, key.Name); ok {
		return o
	}
	return nil
}

func (s *Supplies) findVolumes(tx *control.Tx, t *v1.TaskTemplate) {
	for m := range t.AllMounts() {
		if m.Volume == "" {
			continue
		}
		switch v, ok := control.Get[v1.Volume](tx, m.Volume); {
		case !ok:
			s.miss("volume %s does not exist; create it: warrenctl create volume %s", m.Volume, m.Volume)
		case !v.Metadata.Deleted.IsZero():
			s.miss("volume %s is being deleted", m.Volume)
		case v.Spec.PerSlot:
			s.miss("volume %s has perSlot, and a job has no slots; mount the volume of a slot, such as %s-1", m.Volume, m.Volume)
		case !m.ReadOnly && v.Spec.Access == v1.ManyReaders:
			s.miss("volume %s has access ManyReaders, so it is read-only; write readOnly: true at its mount", m.Volume)
		case v.Spec.Remote() && m.Seed.Secret != "":
			s.miss("volume %s is on a server, and only local volumes are filled; leave out seed at its mount", m.Volume)
		case v.Spec.Remote():
			s.remote[m.Volume] = v
		}
	}
}

// Give completes a new task.
func (s *Supplies) Give(t *v1.Task) {
	t.Spec.Sources = slices.Clone(s.sources)
	for m := range t.Spec.AllMounts() {
		m.Share = nil // only Warren sets it
		v := s.remote[m.Volume]
		if v == nil {
			continue
		}
		if m.Share = v.Spec.Share(); v.Spec.Access == v1.SingleWriter && !m.ReadOnly {
			m.Share.Lease = s.lease
		}
		if key := (v1.Source{Kind: v1.SecretKind.Name, Name: v.Spec.Credentials}); key.Name != "" && !slices.Contains(t.Spec.Sources, key) {
			t.Spec.Sources = append(t.Spec.Sources, key)
		}
	}
	s.pinImages(t)
}

// pinImages tells a task what the cluster knows about its tags. Its node asks the registry for those that remain.
func (s *Supplies) pinImages(t *v1.Task) {
	var containers, last v1.PinnedImages
	for _, tag := range t.Spec.Tags() {
		switch known := s.copies[tag.Image]; {
		case !known.Imported && !known.Pulled:
		case !known.Imported && !v1.PullPolicyOf(&t.Metadata, tag.Container).PrefersCache():
			last = last.With(tag.Image, known.Digest)
		case tag.Container == "":
			t.Spec.ImageDigest = cmp.Or(t.Spec.ImageDigest, known.Digest)
		default:
			containers = containers.With(tag.Image, known.Digest)
		}
	}
	t.Metadata.Annotate(v1.AnnotationContainerImages, containers.String())
	t.Metadata.Annotate(v1.AnnotationLastImages, last.String())
}
