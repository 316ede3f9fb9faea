package registry

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/containerd/containerd/v2/core/content"
	"github.com/containerd/containerd/v2/core/images"
	"github.com/containerd/containerd/v2/core/remotes"
	"github.com/containerd/containerd/v2/core/remotes/docker"
	"github.com/containerd/containerd/v2/plugins/content/local"
	"github.com/containerd/errdefs"
	"github.com/containerd/log"
	"github.com/containerd/platforms"
	"github.com/distribution/reference"
	"github.com/opencontainers/go-digest"
	"github.com/opencontainers/image-spec/specs-go"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"warren.io/warren/runtime/host/images/deltas"
)

// Publication is a request to publish deltas.
type Publication struct {
	Image string
	// From are the earlier versions, as tags, digests or names in the image's repository. If there are none, they are
	// the last Versions in the series of the image's tag, and at most twice as many with those of other series.
	From      []string
	Versions  int
	PlainHTTP bool
	// OnUpdate is called with the cost of each update, and OnSkipped with the reason why something has no delta,
	// has a poor one, or was left undone.
	OnUpdate  func(DeltaCost)
	OnSkipped func(error)
}

// DeltaCost says what a node downloads in layers when it goes from an earlier version to the image.
type DeltaCost struct {
	From, Platform string
	With, Without  int64 // bytes with deltas, and without
}

// PublishDeltas pushes deltas to an image into its repository. It adds to those that are there, so it can be repeated.
// It is for programs that are not a node: it silences the warnings of containerd.
func (s *Source) PublishDeltas(ctx context.Context, request Publication) error {
	log.L.Logger.SetOutput(io.Discard) // not by its level: package compose reads the warnings of this logger
	named, err := reference.ParseDockerRef(request.Image)
	if err != nil {
		return fmt.Errorf("image %q: %w", request.Image, err)
	}
	p := &publisher{Publication: request, repository: named.Name(), hosts: s.publishingHosts(request.PlainHTTP)}
	dir, err := os.MkdirTemp("", "warren-layers-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	if p.layers, err = local.NewStore(dir); err != nil {
		return err
	}
	if p.encoder, err = deltas.NewEncoder(dir); err != nil {
		return err
	}
	defer p.encoder.Close()
	if p.fetcher, err = fetcherFrom(ctx, named.String(), p.hosts); err != nil {
		return err
	}
	return p.publish(ctx, named.String())
}

func (s *Source) publishingHosts(plainHTTP bool) docker.RegistryHosts {
	hosts := s.resolverWith(TaskCredentials{}).outside
	return func(name string) ([]docker.RegistryHost, error) {
		all, err := hosts(name)
		for i := range all {
			if plainHTTP {
				all[i].Scheme = "http"
			}
		}
		return all, err
	}
}

type publisher struct {
	Publication
	repository string
	hosts      docker.RegistryHosts
	fetcher    remotes.Fetcher
	layers     content.Store // those that were downloaded
	encoder    *deltas.Encoder
	deltas     []publishedDelta
	covered    []string // for annotationFrom
	downloaded int64    // bytes of layers
}

// resolver returns a new one each time, since containerd's pushes a manifest under one tag only.
func (p *publisher) resolver() remotes.Resolver {
	return docker.NewResolver(docker.ResolverOptions{Hosts: p.hosts})
}

// maxExtraDownload ends the work on the versions of other series. A test lowers it.
var maxExtraDownload int64 = 1 << 30

func (p *publisher) publish(ctx context.Context, ref string) error {
	image, err := p.readVersion(ctx, ref, nil)
	if err != nil {
		return err
	}
	published, err := p.readIndex(ctx, deltaTag(image.Digest))
	if err != nil {
		return err
	}
	p.deltas, p.covered = deltasIn(published.Manifest), strings.Fields(published.Annotations[annotationFrom])
	last, err := p.readIndex(ctx, lastDeltaTag)
	if err != nil {
		return err
	}
	past, known, err := p.survey(ctx, last.Manifest, image)
	if err != nil {
		return err
	}
	if err := p.publishVersions(ctx, known); err != nil {
		return err
	}
	// Another pipeline may have added its version meanwhile.
	current, err := p.readIndex(ctx, lastDeltaTag)
	if err == nil && current.digest != last.digest {
		past, known, err = p.survey(ctx, current.Manifest, image)
	}
	if err != nil {
		return err
	}
	// The index comes last, so that a node never finds a delta that is not there.
	return p.record(ctx, past, known, published, current)
}

// publishVersions pushes the deltas to the first of the known versions.
func (p *publisher) publishVersions(ctx context.Context, known []version) (err error) {
	image := known[0]
	own, others := earlierVersions(known, p.Versions)
	if len(p.From) > 0 {
		if own, err = p.namedVersions(ctx, image); err != nil {
			return err
		}
		others = nil
	}
	limit, all := maxExtraDownload, slices.Concat(own, others)
	for i, from := range all {
		if i == len(own) {
			limit += p.downloaded
		}
		if i >= len(own) && p.downloaded > limit {
			p.OnSkipped(fmt.Errorf("no deltas from %[1]s, to limit the work on large layers; get them with --from %[1]s", from.Tag))
			continue
		}
		for _, to := range image.Variants {
			if err := p.publishVariant(ctx, from, to, i == 0 || len(p.From) > 0); err != nil {
				return err
			}
		}
		p.discard(ctx, from, append([]version{image}, all[i+1:]...))
	}
	return nil
}

// discard frees the room of those layers of a version that no others have. A pipeline's disk may not hold ten versions.
func (p *publisher) discard(ctx context.Context, done version, others []version) {
	needed := layersOf(others)
	for _, layer := range layersOf([]version{done}) {
		if !hasLayer(needed, layer.Digest) {
			p.encoder.Forget(layer.Digest)
			_ = p.layers.Delete(ctx, layer.Digest) // not all were downloaded
		}
	}
}

// index is a manifest that a publisher has pushed.
type index struct {
	ocispec.Manifest
	digest digest.Digest
}

// readIndex returns the index under a tag, which is empty if there is none.
func (p *publisher) readIndex(ctx context.Context, tag string) (index, error) {
	_, target, err := p.resolver().Resolve(ctx, p.repository+":"+tag)
	found := index{digest: target.Digest}
	if err == nil {
		found.Manifest, err = readJSON[ocispec.Manifest](ctx, p.fetcher, target, maxManifest)
	}
	if errdefs.IsNotFound(err) {
		return index{}, nil
	}
	return found, err
}

// publishVariant pushes the deltas that a node of one platform needs. It explains poor ones only if asked to, since
// those from most versions are poor for the same reason as the nearest, or for their age.
func (p *publisher) publishVariant(ctx context.Context, from version, to variant, explains bool) error {
	i := slices.IndexFunc(from.Variants, func(v variant) bool { return v.Platform == to.Platform })
	if i < 0 {
		p.OnSkipped(fmt.Errorf("%s has no variant for %s", from.Tag, to.Platform))
		return nil
	}
	bases := from.Variants[i].Layers
	p.covered = append(p.covered, from.Variants[i].Config.String())
	cost := DeltaCost{From: from.Tag, Platform: to.Platform}
	for n, layer := range to.Layers {
		if hasLayer(bases, layer.Digest) || hasLayer(to.Layers[:n], layer.Digest) {
			continue
		}
		// The layer in the same place is the best guess if no base has a whole chunk in common.
		same := min(n, len(bases)-1)
		size, err := p.publishLayer(ctx, layer, slices.Concat(bases[same:], bases[:same]), func(size int64, blobs []deltas.Blob) {
			if !explains || !deltas.IsPoor(size, layer.Size) {
				return
			}
			if why := p.encoder.Explain(ctx, blobs[0], blobs[1:]); why != "" {
				p.OnSkipped(fmt.Errorf("nodes still download %d%% of layer %d for %s: %s", 100*size/layer.Size, n+1, to.Platform, why))
			}
		})
		if errors.Is(err, deltas.ErrCodec) || errors.Is(err, deltas.ErrNoSaving) {
			p.OnSkipped(fmt.Errorf("layer %d for %s has no delta from %s: %w", n+1, to.Platform, from.Tag, err))
			size, err = layer.Size, nil
		}
		if err != nil {
			return err
		}
		cost.With, cost.Without = cost.With+size, cost.Without+layer.Size
	}
	p.OnUpdate(cost)
	return nil
}

func hasLayer(layers []ocispec.Descriptor, sum digest.Digest) bool {
	return slices.ContainsFunc(layers, func(d ocispec.Descriptor) bool { return d.Digest == sum })
}

// publishLayer returns how much a node with some bases has to download for a layer, once its delta is pushed. It lets
// review see that size, with the layer and then the bases.
func (p *publisher) publishLayer(ctx context.Context, layer ocispec.Descriptor, bases []ocispec.Descriptor,
	review func(int64, []deltas.Blob)) (int64, error) {
	if layer.Size < deltas.MinLayer {
		return layer.Size, nil
	}
	var blobs []deltas.Blob
	for _, d := range append([]ocispec.Descriptor{layer}, bases...) {
		if err := remotes.Fetch(ctx, p.layers, p.fetcher, d); err == nil {
			p.downloaded += d.Size
		} else if !errdefs.IsAlreadyExists(err) {
			return 0, fmt.Errorf("download layer %s: %w", d.Digest, err)
		}
		file, err := p.layers.ReaderAt(ctx, d)
		if err != nil {
			return 0, err
		}
		defer file.Close()
		blobs = append(blobs, deltas.Blob{Digest: d.Digest, Size: d.Size, Data: file})
	}
	var made []publishedDelta
	var cause error
	for _, encode := range []encodeFunc{p.encoder.Encode, p.encoder.EncodeArchive} {
		switch delta, err := p.publishDelta(ctx, encode, blobs); {
		case err == nil:
			made = append(made, delta)
		case errors.Is(err, deltas.ErrCodec), errors.Is(err, deltas.ErrNoSaving):
			cause = err
		default:
			return 0, err
		}
	}
	if len(made) == 0 {
		review(layer.Size, blobs)
		return 0, cause
	}
	size := cheapest(made, layer).blob.Size
	review(size, blobs)
	return size, nil
}

// encodeFunc makes one of the two forms of a delta.
type encodeFunc func(context.Context, deltas.Blob, []deltas.Blob) (deltas.Result, error)

// publishDelta pushes a delta to the first blob from one of the others.
func (p *publisher) publishDelta(ctx context.Context, encode encodeFunc, blobs []deltas.Blob) (publishedDelta, error) {
	result, err := encode(ctx, blobs[0], blobs[1:])
	if err != nil {
		return publishedDelta{}, err
	}
	delta := publishedDelta{layer: result.Header.Layer, base: result.Header.Base,
		blob: ocispec.Descriptor{MediaType: deltas.MediaType, Digest: result.Digest, Size: result.Size}}
	file, err := os.Open(result.File)
	if err != nil {
		return delta, err
	}
	defer file.Close()
	if err := p.push(ctx, lastDeltaTag, delta.blob, file); err != nil {
		return delta, err
	}
	p.deltas = slices.DeleteFunc(p.deltas, func(d publishedDelta) bool { return d.layer == delta.layer && d.base == delta.base })
	p.deltas = append(p.deltas, delta)
	return delta, nil
}

// emptyConfig is there because some registries take only manifests that have the configuration of an image.
var emptyConfig = []byte(`{"architecture":"unknown","os":"unknown","config":{},"rootfs":{"type":"layers","diff_ids":[]}}`)

func newManifest(layers []ocispec.Descriptor) ocispec.Manifest {
	return ocispec.Manifest{
		Versioned: specs.Versioned{SchemaVersion: 2}, MediaType: ocispec.MediaTypeImageManifest,
		Config: describe(ocispec.MediaTypeImageConfig, emptyConfig), Layers: layers,
	}
}

// pushManifest pushes a result of newManifest, unless it has more than limit bytes.
func (p *publisher) pushManifest(ctx context.Context, tag string, manifest ocispec.Manifest, limit int) (digest.Digest, error) {
	data, err := json.Marshal(manifest)
	if err != nil {
		return "", err
	}
	if len(data) > limit {
		return "", fmt.Errorf("a list of %d deltas or layers is too long; name fewer earlier versions", len(manifest.Layers))
	}
	if err := p.push(ctx, tag, manifest.Config, bytes.NewReader(emptyConfig)); err != nil {
		return "", err
	}
	d := describe(manifest.MediaType, data)
	return d.Digest, p.push(ctx, tag, d, bytes.NewReader(data))
}

func describe(mediaType string, data []byte) ocispec.Descriptor {
	return ocispec.Descriptor{MediaType: mediaType, Digest: digest.FromBytes(data), Size: int64(len(data))}
}

// push uploads a blob, or a manifest under a tag.
func (p *publisher) push(ctx context.Context, tag string, d ocispec.Descriptor, data io.Reader) error {
	pusher, err := p.resolver().Pusher(ctx, p.repository+":"+tag)
	if err != nil {
		return err
	}
	w, err := pusher.Push(ctx, d)
	if err == nil {
		defer w.Close()
		err = content.Copy(ctx, w, data, d.Size, d.Digest)
	}
	if err != nil && !errdefs.IsAlreadyExists(err) {
		return fmt.Errorf("push to %s: %w", p.repository, err)
	}
	return nil
}

// version is an image in the repository.
type version struct {
	Tag      string        `json:"tag"` // or else its digest
	Digest   digest.Digest `json:"digest"`
	Created  int64         `json:"created"` // in Unix seconds
	Variants []variant     `json:"variants"`
}

type variant struct {
	Platform string               `json:"platform"`
	Config   digest.Digest        `json:"config"`
	Layers   []ocispec.Descriptor `json:"layers"`
}

const maxManifest = 4 << 20

var errNoImage = errors.New("it is not a container image")

// readVersion reads an image, unless it is among some that are known.
func (p *publisher) readVersion(ctx context.Context, ref string, known []version) (version, error) {
	_, target, err := p.resolver().Resolve(ctx, ref)
	if err != nil {
		return version{}, err
	}
	v := version{Tag: strings.TrimPrefix(ref, p.repository)[1:], Digest: target.Digest}
	if i := slices.IndexFunc(known, func(k version) bool { return k.Digest == v.Digest }); i >= 0 {
		v.Created, v.Variants = known[i].Created, known[i].Variants
		return v, nil
	}
	if err := p.readVariants(ctx, &v, target); err != nil {
		return v, fmt.Errorf("read %s: %w", ref, err)
	}
	if len(v.Variants) == 0 {
		return v, fmt.Errorf("read %s: %w", ref, errNoImage)
	}
	return v, nil
}

func (p *publisher) readVariants(ctx context.Context, v *version, d ocispec.Descriptor) error {
	isAttestation := d.Platform != nil && d.Platform.OS != "linux"
	if isAttestation || !images.IsIndexType(d.MediaType) && !images.IsManifestType(d.MediaType) {
		return nil
	}
	if images.IsIndexType(d.MediaType) {
		index, err := readJSON[ocispec.Index](ctx, p.fetcher, d, maxManifest)
		for _, child := range index.Manifests {
			err = cmp.Or(err, p.readVariants(ctx, v, child))
		}
		return err
	}
	manifest, err := readJSON[ocispec.Manifest](ctx, p.fetcher, d, maxManifest)
	if err != nil || !images.IsConfigType(manifest.Config.MediaType) {
		return err
	}
	config, err := readJSON[ocispec.Image](ctx, p.fetcher, manifest.Config, maxManifest)
	if err != nil || config.OS != "linux" || len(manifest.Layers) == 0 {
		return err
	}
	if config.Created != nil {
		v.Created = max(v.Created, config.Created.Unix())
	}
	platform := platforms.Format(platforms.Normalize(*cmp.Or(d.Platform, &config.Platform)))
	for i, d := range manifest.Layers { // annotations would swell the history
		manifest.Layers[i] = ocispec.Descriptor{MediaType: d.MediaType, Digest: d.Digest, Size: d.Size}
	}
	v.Variants = append(v.Variants, variant{platform, manifest.Config.Digest, manifest.Layers})
	return nil
}
