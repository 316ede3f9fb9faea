package fake

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"

	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/images/deltas"
)

// Registry implements host.ImageRegistry in memory.
type Registry struct {
	mu      sync.Mutex
	Blobs   map[string][]byte // by digest
	Tags    map[string]string // digests by REPOSITORY:TAG
	Uploads map[string][]byte // unfinished
	Held    []string          // REPOSITORY@DIGEST
	next    int
}

// NewRegistry returns an empty registry.
func NewRegistry() *Registry {
	return &Registry{Blobs: map[string][]byte{}, Tags: map[string]string{}, Uploads: map[string][]byte{}}
}

type openBlob struct{ *bytes.Reader }

func (openBlob) Close() error { return nil }

func digestOf(data []byte) string {
	sum := sha256.Sum256(data)
	return "sha256:" + hex.EncodeToString(sum[:])
}

var reference = regexp.MustCompile(`^(.*):([^:]*)$`)

// ImageTags implements host.ImageRegistry.
func (r *Registry) ImageTags(context.Context) (map[string][]string, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	all := map[string][]string{}
	for name := range r.Tags {
		part := reference.FindStringSubmatch(name)
		all[part[1]] = append(all[part[1]], part[2])
	}
	for _, tags := range all {
		slices.Sort(tags)
	}
	return all, nil
}

// TaggedDigest implements host.ImageRegistry.
func (r *Registry) TaggedDigest(_ context.Context, repository, tag string) (string, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if d := r.Tags[repository+":"+tag]; d != "" {
		return d, nil
	}
	return "", host.ErrNotFound
}

// Delete removes a tag.
func (r *Registry) Delete(ctx context.Context, repository, tag string) error {
	_, err := r.TaggedDigest(ctx, repository, tag)
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.Tags, repository+":"+tag)
	return err
}

// OpenBlob implements host.ImageRegistry.
func (r *Registry) OpenBlob(_ context.Context, digest string) (host.SizedReaderAt, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if data, ok := r.Blobs[digest]; ok {
		return openBlob{bytes.NewReader(data)}, nil
	}
	return nil, host.ErrNotFound
}

// HoldBlob implements host.ImageRegistry.
func (r *Registry) HoldBlob(ctx context.Context, repository, digest string) error {
	_, err := r.OpenBlob(ctx, digest)
	if err == nil {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.Held = append(r.Held, repository+"@"+digest)
	}
	return err
}

// ApplyDelta implements host.ImageRegistry.
func (r *Registry) ApplyDelta(ctx context.Context, delta io.Reader, digest string, size int64) error {
	d, err := deltas.Open(delta)
	if err != nil {
		return err
	}
	if d.Layer.String() != digest || d.Size != size {
		return deltas.ErrInvalid
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	var layer bytes.Buffer
	if err := d.Apply(ctx, &layer, bytes.NewReader(r.Blobs[d.Base.String()])); err != nil {
		return err
	}
	r.Blobs[digest] = layer.Bytes()
	return nil
}

// ReleaseImage implements host.ImageRegistry.
func (*Registry) ReleaseImage(context.Context, string) {}

// PutManifest implements host.ImageRegistry.
func (r *Registry) PutManifest(_ context.Context, m host.PushedManifest) ([]host.Image, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, part := range regexp.MustCompile(`sha256:[0-9a-f]{64}`).FindAllString(string(m.Data), -1) {
		if _, ok := r.Blobs[part]; !ok {
			return nil, host.MissingPartError{Digest: part}
		}
	}
	r.Blobs[digestOf(m.Data)] = m.Data
	if m.Tag != "" {
		r.Tags[m.Repository+":"+m.Tag] = digestOf(m.Data)
	}
	return nil, nil
}

// OpenUpload implements host.ImageRegistry.
func (r *Registry) OpenUpload(_ context.Context, _, id string) (host.Upload, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if id == "" {
		r.next++
		id = strconv.Itoa(r.next)
		r.Uploads[id] = nil
	} else if _, ok := r.Uploads[id]; !ok && !strings.HasPrefix(id, "sha256:") {
		return nil, host.ErrNotFound
	}
	return &upload{r, id}, nil
}

type upload struct {
	*Registry
	id string
}

var _ io.Writer = (*upload)(nil)

func (u *upload) ID() string   { return u.id }
func (u *upload) Close() error { return nil }

func (u *upload) Size() int64 {
	u.mu.Lock()
	defer u.mu.Unlock()
	return int64(len(u.Uploads[u.id]))
}

func (u *upload) Write(b []byte) (int, error) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.Uploads[u.id] = append(u.Uploads[u.id], b...)
	return len(b), nil
}

func (u *upload) Commit(ctx context.Context, digest string) error {
	u.mu.Lock()
	data := u.Uploads[u.id]
	u.mu.Unlock()
	defer func() { _ = u.Cancel(ctx) }()
	if digestOf(data) != digest {
		return fmt.Errorf("%w: %s", host.ErrDigest, digestOf(data))
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	u.Blobs[digest] = data
	return nil
}

func (u *upload) Cancel(context.Context) error {
	u.mu.Lock()
	defer u.mu.Unlock()
	delete(u.Uploads, u.id)
	return nil
}
