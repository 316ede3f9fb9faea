package access

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"sync"

	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"warren.io/warren/apis/meta"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/images/deltas"
	"warren.io/warren/runtime/policy/projects"
)

// Registry returns the images of a node as the caller of ctx may push and pull them.
func (a *Authorizer) Registry(ctx context.Context, images host.ImageRegistry) host.ImageRegistry {
	if CallerOf(ctx).Role.IsLimited() {
		return projectRegistry{a, images}
	}
	return images
}

// projectRegistry has only the images of the caller's projects. A node stores each blob once, so a digest alone must not
// reach one: the caller has to have sent it, or an image that has it.
type projectRegistry struct {
	access *Authorizer
	images host.ImageRegistry // not embedded, so that a new method has to be confined here
}

// blobSet has the blobs that limited users are known to have. What it forgets, it finds again or they send again.
type blobSet struct {
	mu   sync.Mutex
	have map[ownedBlob]bool
}

type ownedBlob struct{ projects, digest string }

func (b *blobSet) has(ctx context.Context, digest string) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.have[ownedBlob{CallerOf(ctx).Project, digest}]
}

func (b *blobSet) add(ctx context.Context, digest string) {
	const most = 20_000 // about 3 MiB
	b.mu.Lock()
	defer b.mu.Unlock()
	if len(b.have) >= most {
		clear(b.have)
	}
	meta.SetEntry(&b.have, ownedBlob{CallerOf(ctx).Project, digest}, true)
}

func (r projectRegistry) checkName(ctx context.Context, name string) error {
	s, err := r.access.scopeOf(ctx)
	if err != nil {
		return err
	}
	if strings.HasPrefix(name, "sha256:") {
		return r.access.refusal(ctx, &projects.Refusal{Problem: "the image has no name\ntry: --name " + s.Projects[0] + "/NAME:TAG"})
	}
	return r.access.refusal(ctx, s.CheckImageName(name))
}

// checkBlob answers for another's blob as for one that is not here.
func (r projectRegistry) checkBlob(ctx context.Context, digest string) error {
	if r.access.blobs.has(ctx, digest) {
		return nil
	}
	tags, err := r.ImageTags(ctx)
	if err != nil {
		return err
	}
	for repository, list := range tags {
		for _, tag := range list {
			if root, err := r.images.TaggedDigest(ctx, repository, tag); err == nil && r.reaches(ctx, root, digest) {
				r.access.blobs.add(ctx, digest)
				return nil
			}
		}
	}
	return fmt.Errorf("%s: %w", digest, host.ErrNotFound)
}

// reaches reports whether a manifest or an index is a blob, or has it among its parts.
func (r projectRegistry) reaches(ctx context.Context, root, digest string) bool {
	seen := map[string]bool{}
	for next := []string{root}; len(next) > 0; next = next[1:] {
		if next[0] == digest {
			return true
		}
		if seen[next[0]] {
			continue
		}
		seen[next[0]] = true
		blob, err := r.images.OpenBlob(ctx, next[0])
		if err != nil { // a variant for another machine
			continue
		}
		manifests, others := partsOf(io.NewSectionReader(blob, 0, min(blob.Size(), host.MaxManifest)))
		_ = blob.Close()
		if next = append(next, manifests...); slices.Contains(others, digest) {
			return true
		}
	}
	return false
}

// partsOf returns the digests in a manifest or an index. What is neither has none.
func partsOf(r io.Reader) (manifests, others []string) {
	var m struct {
		Config            ocispec.Descriptor
		Layers, Manifests []ocispec.Descriptor
	}
	_ = json.NewDecoder(r).Decode(&m)
	for _, d := range m.Manifests {
		manifests = append(manifests, d.Digest.String())
	}
	for _, d := range append(m.Layers, m.Config) {
		if d.Digest != "" {
			others = append(others, d.Digest.String())
		}
	}
	return manifests, others
}

func (r projectRegistry) checkParts(ctx context.Context, digests []string) error {
	for _, digest := range digests {
		if err := r.checkBlob(ctx, digest); errors.Is(err, host.ErrNotFound) {
			return host.MissingPartError{Digest: digest}
		} else if err != nil {
			return err
		}
	}
	return nil
}

// ImageTags implements host.ImageRegistry.
func (r projectRegistry) ImageTags(ctx context.Context) (map[string][]string, error) {
	s, err := r.access.scopeOf(ctx)
	if err != nil {
		return nil, err
	}
	tags, err := r.images.ImageTags(ctx)
	maps.DeleteFunc(tags, func(repository string, _ []string) bool { return !s.OwnsImage(repository) })
	return tags, err
}

// TaggedDigest implements host.ImageRegistry.
func (r projectRegistry) TaggedDigest(ctx context.Context, repository, tag string) (string, error) {
	s, err := r.access.scopeOf(ctx)
	if err != nil {
		return "", err
	}
	if !s.OwnsImage(repository) {
		return "", host.ErrNotFound
	}
	return r.images.TaggedDigest(ctx, repository, tag)
}

// OpenBlob implements host.ImageRegistry.
func (r projectRegistry) OpenBlob(ctx context.Context, digest string) (host.SizedReaderAt, error) {
	if err := r.checkBlob(ctx, digest); err != nil {
		return nil, err
	}
	return r.images.OpenBlob(ctx, digest)
}

// HoldBlob implements host.ImageRegistry.
func (r projectRegistry) HoldBlob(ctx context.Context, repository, digest string) error {
	if err := r.checkBlob(ctx, digest); err != nil {
		return err
	}
	return r.images.HoldBlob(ctx, repository, digest)
}

// ReleaseImage implements host.ImageRegistry. No request leads here.
func (projectRegistry) ReleaseImage(context.Context, string) {}

// OpenUpload implements host.ImageRegistry.
func (r projectRegistry) OpenUpload(ctx context.Context, repository, id string) (host.Upload, error) {
	if repository != host.ArchiveRepository {
		if err := r.checkName(ctx, repository); err != nil {
			return nil, err
		}
	}
	u, err := r.images.OpenUpload(ctx, repository, id)
	return projectUpload{u, &r.access.blobs}, err
}

type projectUpload struct {
	host.Upload
	blobs *blobSet
}

// Commit implements host.Upload.
func (u projectUpload) Commit(ctx context.Context, digest string) error {
	err := u.Upload.Commit(ctx, digest)
	if err == nil {
		u.blobs.add(ctx, digest)
	}
	return err
}

// PutManifest implements host.ImageRegistry.
func (r projectRegistry) PutManifest(ctx context.Context, m host.PushedManifest) ([]host.Image, error) {
	if err := r.checkName(ctx, m.Repository); err != nil {
		return nil, err
	}
	if s, err := r.access.scopeOf(ctx); err != nil || s.CheckImageName(m.Server+"/"+m.Repository) != nil {
		m.Server = "" // the client chooses it, and could name any registry
	}
	if err := r.checkParts(ctx, slices.Concat(partsOf(bytes.NewReader(m.Data)))); err != nil {
		return nil, err
	}
	named, err := r.images.PutManifest(ctx, m)
	if err == nil {
		r.access.blobs.add(ctx, fmt.Sprintf("sha256:%x", sha256.Sum256(m.Data)))
	}
	return named, err
}

// ApplyDelta implements host.DeltaApplier. A node does not read the delta for a layer that it has, so that proves nothing.
func (r projectRegistry) ApplyDelta(ctx context.Context, delta io.Reader, digest string, size int64) error {
	var head bytes.Buffer
	d, err := deltas.Open(io.TeeReader(delta, &head))
	if err != nil {
		return err
	}
	if err := r.checkBlob(ctx, d.Base.String()); err != nil {
		return err
	}
	if blob, err := r.images.OpenBlob(ctx, digest); err == nil {
		_ = blob.Close()
		return r.checkBlob(ctx, digest)
	}
	if err := r.images.ApplyDelta(ctx, io.MultiReader(&head, delta), digest, size); err != nil {
		return err
	}
	r.access.blobs.add(ctx, digest)
	return nil
}
