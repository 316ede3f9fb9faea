package release

import (
	"context"
	"errors"
	"fmt"
	"io"
	"runtime"
	"strings"
	"syscall"

	"github.com/opencontainers/go-digest"

	"warren.io/warren/apis/meta"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/pki"
	"warren.io/warren/runtime/store/durable"
)

// Images is the image store of a node.
type Images interface {
	// FetchRelease gets an image for this machine without unpacking it, and returns its digest.
	FetchRelease(ctx context.Context, image string) (digest string, err error)
	// RemoveReleases removes the images of some builds, unless something needs them.
	RemoveReleases(ctx context.Context, isObsolete func(Build) bool)
	ImageReader() host.ImageReader
}

// Fetcher gets programs for a node.
type Fetcher struct {
	Images   Images
	KeysFile string
	// Confirmed is the build that the node would go back to. Its image and older ones make room for the new one.
	Confirmed Build
	// Accept, if set, can refuse a program that is properly signed, before anything is written.
	Accept func(Statement) error
}

// Fetch gets an image, checks it, and stores its program in a directory, where Open finds it. It replaces any other
// content of the directory. After an error, another call resumes the download.
func (f Fetcher) Fetch(ctx context.Context, version, image, dir string) (Statement, error) {
	if _, err := ReadKeys(f.KeysFile); err != nil { // the download would be in vain
		return Statement{}, err
	}
	target, err := f.fetchImage(ctx, version, image)
	if err != nil {
		return Statement{}, err
	}
	s, err := f.extract(f.blobsOf(ctx, target), digest.Digest(target), version, dir)
	name, _, _ := strings.Cut(image, "@")
	switch {
	case err == nil:
		return s, nil
	case errors.Is(err, pki.ErrUntrusted):
		err = fmt.Errorf("%w; sign the release with a key in %s, and import it again", err, f.KeysFile)
	case errors.Is(err, ErrDamaged):
		err = fmt.Errorf("%w; remove it with warrenctl image rm --all, and import an intact one", err)
	}
	return Statement{}, fmt.Errorf("image %s: %w", name, err)
}

// fetchImage replaces the images of earlier releases. That of the confirmed one is the base of a delta, so it goes last.
func (f Fetcher) fetchImage(ctx context.Context, version, image string) (string, error) {
	remove := func(withBase bool) {
		f.Images.RemoveReleases(ctx, func(b Build) bool {
			// Other nodes may need the wanted version even if this one is ahead, and the store may not have heard of that yet.
			order := Compare(b, f.Confirmed)
			return b.Version != version && (order < 0 || order == 0 && withBase)
		})
	}
	remove(false)
	target, err := f.Images.FetchRelease(ctx, image)
	switch {
	case err == nil:
		remove(true)
	case durable.IsDiskError(err), lacksRoom(err):
		remove(true)
		return f.Images.FetchRelease(ctx, image)
	}
	return target, err
}

// lacksRoom reports whether an image was refused for its size. FetchRelease returns only the text of that error, which
// has the sizes after the cause.
func lacksRoom(err error) bool { return strings.Contains(err.Error(), syscall.ENOSPC.Error()) }

func (f Fetcher) blobsOf(ctx context.Context, image string) blobs {
	return func(part digest.Digest) (io.ReadCloser, error) {
		c, err := f.Images.ImageReader().OpenContent(ctx, image, part.String(), 0)
		if err != nil {
			return nil, err
		}
		return struct {
			io.Reader
			io.Closer
		}{io.NewSectionReader(c, 0, c.Size()), c}, nil
	}
}

func (f Fetcher) extract(open blobs, image digest.Digest, version, dir string) (s Statement, _ error) {
	manifests, err := open.manifests(image)
	if err != nil {
		return s, err
	}
	manifest, ok := manifests[runtime.GOARCH]
	if !ok {
		others := strings.Join(meta.SortedKeys(manifests), ", ")
		return s, fmt.Errorf("it has no program for %s, only for %s", runtime.GOARCH, others)
	}
	v, layer, err := open.variant(manifest)
	if err != nil {
		return s, err
	}
	if s, err = f.admit(v.Envelope, version); err != nil {
		return s, err
	}
	if present, err := v.Envelope.adopt(dir); present {
		return s, err
	}
	// A node tries again and again, and must not wear its flash out with a damaged program.
	if err := open.read(layer, s.checkLayer); err != nil {
		return s, err
	}
	return s, v.Envelope.store(dir, s.Size, func(to io.Writer) error {
		return open.read(layer, func(from io.Reader) error { return s.unpack(to, from) })
	})
}

// admit returns the statement in an envelope, if this machine may run its program as a version.
func (f Fetcher) admit(e Envelope, version string) (s Statement, _ error) {
	keys, err := ReadKeys(f.KeysFile) // a download can take days
	if err != nil {
		return s, err
	}
	if _, err := e.signer(keys); err != nil {
		return s, err
	}
	if s, err = e.Statement(); err != nil {
		return s, err
	}
	if s.Version != version {
		return s, fmt.Errorf("it has version %s, not %s; correct spec.version or spec.image", s.Version, version)
	}
	if err := s.checkMachine(); err != nil || f.Accept == nil {
		return s, err
	}
	return s, f.Accept(s)
}
