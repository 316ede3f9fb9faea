package host

import (
	"archive/tar"
	"context"
	"io"

	"github.com/opencontainers/go-digest"
)

// This file lets the server decide about the images in an archive, whose names only the importer gets to see.

// ImageGuard is asked before an image gets its name. borrowed are the digests of the parts that were not in the archive.
type ImageGuard func(name string, borrowed []string) error

type imageGuardKey struct{}

// WithImageGuard returns a context whose imports are guarded. The guard does not reach another node.
func WithImageGuard(ctx context.Context, g ImageGuard) context.Context {
	return context.WithValue(ctx, imageGuardKey{}, g)
}

// ImageGuardFrom returns the guard of a context, or nil.
func ImageGuardFrom(ctx context.Context) ImageGuard {
	g, _ := ctx.Value(imageGuardKey{}).(ImageGuard)
	return g
}

// HashFiles passes a tar archive through. done has to be called, and returns the digests of the files that were read.
func HashFiles(archive io.Reader) (_ io.Reader, done func() map[digest.Digest]bool) {
	in, out := io.Pipe()
	found := make(chan map[digest.Digest]bool)
	go func() {
		digests, files := map[digest.Digest]bool{}, tar.NewReader(in)
		for _, err := files.Next(); err == nil; _, err = files.Next() {
			if d, err := digest.FromReader(files); err == nil {
				digests[d] = true
			}
		}
		_, _ = io.Copy(io.Discard, in) // the importer reports what is wrong with the archive
		found <- digests
	}()
	return io.TeeReader(archive, out), func() map[digest.Digest]bool {
		_ = out.Close()
		return <-found
	}
}
