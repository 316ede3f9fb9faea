package host

import (
	"context"
	"errors"
	"fmt"
	"io"
)

// Errors of ImageRegistry.
var (
	ErrDigest          = errors.New("the content does not have this digest")
	ErrInvalidManifest = errors.New("this is not the manifest of a container image")
	ErrImageNeeded     = errors.New("the image is needed")
)

// MaxManifest is the size of a manifest, index or configuration of an image that a client may push.
const MaxManifest = 4 << 20

// ImageRegistry takes and gives images in parts, as registries do. Repository and tag are the name of an image as tasks write it: shop/web and 1 are
// shop/web:1. The error for what is not here is ErrNotFound.
type ImageRegistry interface {
	DeltaApplier
	// ImageTags returns all tags by repository.
	ImageTags(ctx context.Context) (map[string][]string, error)
	// TaggedDigest returns the digest of the manifest or index that a tag refers to.
	TaggedDigest(ctx context.Context, repository, tag string) (string, error)
	// OpenBlob opens a layer, configuration, manifest or index.
	OpenBlob(ctx context.Context, digest string) (SizedReaderAt, error)
	// HoldBlob keeps content that is here for an image that is being pushed.
	HoldBlob(ctx context.Context, repository, digest string) error
	// ReleaseImage ends the hold that recent pushes have on an image, so that its space is free as soon as it is removed.
	ReleaseImage(ctx context.Context, digest string)
	// OpenUpload begins an upload, or continues the one with an ID. It waits for the end of another request for the same upload.
	// The ID of a blob from an archive is its digest. Such an upload begins if it does not exist.
	OpenUpload(ctx context.Context, repository, id string) (Upload, error)
	// PutManifest stores a manifest or index, or returns ErrInvalidManifest. All its parts must be here, or else the error is a MissingPartError. It
	// returns the names and the digest that the image has now.
	PutManifest(ctx context.Context, m PushedManifest) ([]Image, error)
}

// DeltaApplier makes the layers of an archive from layers that are here.
type DeltaApplier interface {
	// ApplyDelta stores in the ArchiveRepository the layer that a delta gives, if that has the digest and the size.
	ApplyDelta(ctx context.Context, delta io.Reader, digest string, size int64) error
}

// ArchiveRepository holds the blobs of archives until their import has ended. No client of the registry can name it.
const ArchiveRepository = "(archives)"

// Upload is a blob that arrives in one or several requests. Close keeps what has come for the next one. An upload without a request for
// an hour is removed.
type Upload interface {
	io.WriteCloser
	ID() string
	Size() int64 // so far
	// Commit ends the upload. If the content does not have this digest, it is removed and the error is ErrDigest.
	Commit(ctx context.Context, digest string) error
	// Cancel removes the upload.
	Cancel(ctx context.Context) error
}

// PushedManifest is a manifest or index that a client has pushed.
type PushedManifest struct {
	Repository string
	Tag        string // may be empty for a part of an index
	Server     string // HOST:PORT as the client calls this node; the image gets a second name that begins with it
	AliasOf    string // if Repository begins with the address of this node: what follows
	MediaType  string
	Data       []byte
}

// MissingPartError says that a manifest names something that is not here.
type MissingPartError struct{ Digest string }

// Error implements error.
func (e MissingPartError) Error() string { return fmt.Sprintf("%s was not pushed", e.Digest) }
