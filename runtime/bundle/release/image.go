package release

import (
	"encoding/json"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	v1 "warren.io/warren/apis/v1"
)

const (
	// labelEnvelope is in the configuration of each platform. Signing therefore leaves the large layer as it is.
	labelEnvelope = "io.warren.release.envelope"
	// annotationVersion marks the index of a release.
	annotationVersion = "io.warren.release.version"
)

// HasDefaultName reports whether an image is named by v1.ReleaseImage. No registry has those.
func HasDefaultName(image string) bool {
	repository := strings.TrimSuffix(v1.ReleaseImage(""), ":")
	return strings.HasPrefix(image, repository+":") || strings.HasPrefix(image, repository+"@")
}

// BuildOf returns the build that an index claims to have, if it is that of a release. The claim is not signed.
func BuildOf(index ocispec.Index) (_ Build, ok bool) {
	built, err := time.Parse(time.RFC3339, index.Annotations[ocispec.AnnotationCreated])
	build := Build{Version: index.Annotations[annotationVersion], Built: built}
	return build, err == nil && build.Version != ""
}

// blobs opens the parts of an image.
type blobs func(digest.Digest) (io.ReadCloser, error)

func (open blobs) read(part digest.Digest, use func(io.Reader) error) error {
	blob, err := open(part)
	if err != nil {
		return err
	}
	defer blob.Close()
	return use(blob)
}

func (open blobs) decode(part digest.Digest, into any) error {
	return open.read(part, func(blob io.Reader) error { return damaged(readJSON(blob, into)) })
}

// manifests returns the manifests of an image by architecture.
func (open blobs) manifests(image digest.Digest) (map[string]digest.Digest, error) {
	var index ocispec.Index
	if err := open.decode(image, &index); err != nil {
		return nil, err
	}
	byArch := map[string]digest.Digest{}
	for _, m := range index.Manifests {
		if m.Platform != nil && m.Platform.OS == "linux" {
			byArch[m.Platform.Architecture] = m.Digest
		}
	}
	if len(byArch) == 0 {
		return nil, fmt.Errorf("%w, or copied without its list of platforms", ErrNotRelease)
	}
	return byArch, nil
}

// variant reads what a manifest describes, and returns the digest of the layer in place of its data.
func (open blobs) variant(part digest.Digest) (v Variant, layer digest.Digest, _ error) {
	var manifest ocispec.Manifest
	if err := open.decode(part, &manifest); err != nil {
		return v, "", err
	}
	if len(manifest.Layers) != 1 {
		return v, "", ErrNotRelease
	}
	var config ocispec.Image
	if err := open.decode(manifest.Config.Digest, &config); err != nil {
		return v, "", err
	}
	envelope, ok := config.Config.Labels[labelEnvelope]
	if !ok || len(config.RootFS.DiffIDs) != 1 {
		return v, "", ErrNotRelease
	}
	v.Layer = Layer{MediaType: manifest.Layers[0].MediaType, DiffID: config.RootFS.DiffIDs[0]}
	err := json.Unmarshal([]byte(envelope), &v.Envelope)
	return v, manifest.Layers[0].Digest, damaged(err)
}
