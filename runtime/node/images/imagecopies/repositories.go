package imagecopies

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/api/admission"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/store"
)

// Repositories are the images of all managers as clients of registries see them. It records pushes, and deletes images: on request, and old
// versions in the course of a push.
type Repositories struct {
	Records *Records
	// Images returns the images of a manager. What is done with them must not be recorded.
	Images func(ctx context.Context, node string) (host.Images, error)
	// Release is host.ImageRegistry.ReleaseImage of this manager.
	Release func(ctx context.Context, digest string)
	// SetObjects returns the objects of all revisions that a set may apply or return to. It may be nil.
	SetObjects func(context.Context, *v1.Set) ([]meta.Object, error)
	OnEvent    func(host.Event)

	mu sync.Mutex // held while images get names or lose them, so that a deletion does not take what was just pushed
}

// Delete removes a tag from a repository, or with a digest all tags that have it, on all managers. It changes nothing if the image is needed, or
// a manager does not answer: that one would go on serving it.
func (r *Repositories) Delete(ctx context.Context, repository, reference string) error {
	s := r.Records.Store()
	if s == nil {
		return errors.New("only managers delete images of the cluster")
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	records, _, err := store.ListOf[*v1.ImageCopy](ctx, s, v1.ImageCopyKind.Name)
	if err != nil {
		return err
	}
	managers, err := r.managers(ctx, s)
	if err != nil {
		return err
	}
	known := recordedImages(records)
	for _, m := range managers {
		if m.err != nil {
			return fmt.Errorf("manager %s must also delete the image: %w", m.name, m.err)
		}
		known = append(known, m.images...)
	}
	doomed := selectImages(known, records, repository, reference)
	if len(doomed) == 0 {
		return fmt.Errorf("%s of %s: %w", reference, repository, host.ErrNotFound)
	}
	needed, err := r.users(ctx, s)
	if err != nil {
		return err
	}
	for _, i := range doomed {
		if who := needed.of(i.Name, i.Digest); who != "" {
			return fmt.Errorf("%s: %w by %s; to delete it anyway: warrenctl image rm --all %[1]s", v1.ImageName(i.Name), host.ErrImageNeeded, who)
		}
	}
	if err := admission.CheckImageRemoval(ctx, s, isAmong(doomed)); err != nil {
		return err
	}
	return r.remove(ctx, s, doomed, records, managers)
}

func isAmong(images []host.Image) func(*v1.ImageCopy) bool {
	return func(c *v1.ImageCopy) bool {
		return slices.ContainsFunc(images, func(i host.Image) bool { return i.Name == c.Spec.Name && i.Digest == c.Spec.Digest })
	}
}

func recordedImages(records []*v1.ImageCopy) (all []host.Image) {
	for _, c := range records {
		all = append(all, host.Image{Name: c.Spec.Name, Digest: c.Spec.Digest})
	}
	return all
}

// selectImages returns the names in a repository that a tag or digest stands for, with the second names that pushes have given them.
func selectImages(known []host.Image, records []*v1.ImageCopy, repository, reference string) []host.Image {
	repository = repositoryOf(repository)
	found := slices.DeleteFunc(slices.Clone(known), func(i host.Image) bool {
		return repositoryOf(i.Name) != repository || i.Digest != reference && v1.ImageName(i.Name) != repository+":"+reference
	})
	for _, c := range records {
		server, short, _ := strings.Cut(c.Spec.Name, "/")
		isSecond := c.Spec.Imported && (strings.Contains(server, ":") || c.Metadata.Annotations[annotationPushed] == repository)
		if isSecond && slices.ContainsFunc(found, func(i host.Image) bool { return i.Digest == c.Spec.Digest && i.Name == v1.FullImageName(short) }) {
			found = append(found, host.Image{Name: c.Spec.Name, Digest: c.Spec.Digest})
		}
	}
	return found
}

// repositoryOf returns the short name of an image without its tag and digest.
func repositoryOf(name string) string {
	name, _, _ = strings.Cut(name, "@")
	name = v1.ImageName(name)
	return name[:strings.LastIndexByte(name, ':')]
}

func isDigest(ref string) bool { return strings.HasPrefix(ref, "sha256:") }

// listing has the images of a manager, or why it has not listed them.
type listing struct {
	name   string
	api    host.Images
	images []host.Image
	err    error
}

// listTimeout is how long a manager may take to list its images.
const listTimeout = 10 * time.Second

func (r *Repositories) managers(ctx context.Context, s store.Store) (all []listing, _ error) {
	nodes, _, err := store.ListOf[*v1.Node](ctx, s, v1.NodeKind.Name)
	for _, n := range nodes {
		if n.Status.Role != v1.RoleManager {
			continue
		}
		m := listing{name: n.Metadata.Name, err: errors.New("it is Down")}
		if n.Status.State != v1.NodeDown {
			limited, cancel := context.WithTimeout(ctx, listTimeout)
			if m.api, m.err = r.Images(limited, m.name); m.err == nil {
				m.images, m.err = m.api.ListImages(limited)
			}
			cancel()
		}
		all = append(all, m)
	}
	return all, err
}

// remove takes names from the store and from the managers that have answered. The records go first: what a crash leaves is an unused image, and
// not a name without content.
func (r *Repositories) remove(ctx context.Context, s store.Store, doomed []host.Image, records []*v1.ImageCopy, managers []listing) error {
	isDoomed := func(name, digest string) bool {
		return slices.ContainsFunc(doomed, func(i host.Image) bool { return i.Name == name && i.Digest == digest })
	}
	err := end(ctx, s, slices.DeleteFunc(slices.Clone(records), func(c *v1.ImageCopy) bool { return !isDoomed(c.Spec.Name, c.Spec.Digest) }))
	if err != nil {
		return err
	}
	for _, i := range doomed {
		r.Release(ctx, i.Digest)
	}
	for _, m := range managers {
		for _, i := range m.images {
			// A manager that has fetched the image for a task has named it by its digest.
			byDigest := v1.ImageDigest(i.Name) != "" && slices.ContainsFunc(doomed, func(d host.Image) bool {
				return d.Digest == i.Digest && repositoryOf(d.Name) == repositoryOf(i.Name)
			})
			if !byDigest && !isDoomed(i.Name, i.Digest) {
				continue
			}
			if e := m.api.RemoveImage(ctx, i.Name); e != nil && !errors.Is(e, host.ErrNotFound) {
				err = errors.Join(err, fmt.Errorf("manager %s: %w", m.name, e))
			}
		}
	}
	return err
}
