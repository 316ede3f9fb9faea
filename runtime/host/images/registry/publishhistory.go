package registry

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	remoteerrors "github.com/containerd/containerd/v2/core/remotes/errors"
	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"warren.io/warren/runtime/host/images/deltas"
)

// history is what a repository remembers. It has the layers of each version, since Quay and others forget a manifest
// that loses its tag. It is a blob of each delta index, and the one under lastDeltaTag counts.
type history struct {
	Versions []version       `json:"versions"` // the newest of each series first
	Indexes  []digest.Digest `json:"indexes"`  // the images among them that have a delta index
}

func historyIn(index ocispec.Manifest) (blob ocispec.Descriptor, ok bool) {
	for _, d := range index.Layers {
		if d.Annotations[annotationHistory] != "" {
			return ocispec.Descriptor{MediaType: d.MediaType, Digest: d.Digest, Size: d.Size}, true
		}
	}
	return blob, false
}

// readHistory returns the history in an index, without what is malformed.
func (p *publisher) readHistory(ctx context.Context, index ocispec.Manifest) (past history, err error) {
	if blob, ok := historyIn(index); ok {
		if past, err = readJSON[history](ctx, p.fetcher, blob, maxManifest); err != nil {
			return past, fmt.Errorf("read the history, which you can reset by deleting the tag %s: %w", lastDeltaTag, err)
		}
	}
	past.Versions = slices.DeleteFunc(past.Versions, func(v version) bool { return !v.isValid() })
	past.Indexes = slices.DeleteFunc(past.Indexes, func(sum digest.Digest) bool { return sum.Validate() != nil })
	return past, nil
}

func (v version) isValid() bool {
	isMalformed := func(x variant) bool {
		return len(x.Layers) == 0 || slices.ContainsFunc(x.Layers, func(d ocispec.Descriptor) bool { return d.Digest.Validate() != nil })
	}
	return v.Digest.Validate() == nil && len(v.Variants) > 0 && !slices.ContainsFunc(v.Variants, isMalformed)
}

// survey returns the history in an index, and the versions that are to follow it, beginning with the image.
func (p *publisher) survey(ctx context.Context, index ocispec.Manifest, image version) (past history, next []version, _ error) {
	past, err := p.readHistory(ctx, index)
	if err != nil {
		return past, nil, err
	}
	known, err := p.knownVersions(ctx, image, past)
	if err != nil {
		return past, nil, err
	}
	known = worthRemembering(known, p.Versions)
	var lost []digest.Digest
	for _, layer := range layersOf(known[1:]) {
		a, err := p.ask(ctx, http.MethodHead, "blobs/"+layer.Digest.String(), "", "pull")
		if err != nil {
			return past, nil, err
		}
		if a.code == http.StatusNotFound && !hasLayer(layersOf(known[:1]), layer.Digest) {
			lost = append(lost, layer.Digest)
		}
	}
	return past, slices.DeleteFunc(known, func(v version) bool {
		isLost := slices.ContainsFunc(layersOf([]version{v}), func(d ocispec.Descriptor) bool { return slices.Contains(lost, d.Digest) })
		if isLost {
			p.OnSkipped(fmt.Errorf("no deltas from %s: the registry no longer has its layers", v.key()))
		}
		return isLost
	}), nil
}

// layersOf returns the layers of some versions, each once, with the one media type that a registry has to allow for deltas.
func layersOf(versions []version) (layers []ocispec.Descriptor) {
	for _, v := range versions {
		for _, x := range v.Variants {
			for _, d := range x.Layers {
				layers = append(layers, ocispec.Descriptor{MediaType: deltas.MediaType, Digest: d.Digest, Size: d.Size})
			}
		}
	}
	return distinct(layers, func(d ocispec.Descriptor) digest.Digest { return d.Digest })
}

// record pushes the delta index of an image with the next history, and deletes the manifests that this makes obsolete.
// The same manifest gets lastDeltaTag, so that this tag moves on without leaving one untagged.
func (p *publisher) record(ctx context.Context, past history, known []version, replaced, last index) error {
	image := known[0].Digest
	next := history{Versions: known}
	heads := lostHeads(past.Versions, known)
	past.Indexes = slices.DeleteFunc(past.Indexes, func(sum digest.Digest) bool { return hasImage(heads, sum) }) // so they stay
	for _, v := range distinct(known, digestOf) {
		if v.Digest == image || slices.Contains(past.Indexes, v.Digest) {
			next.Indexes = append(next.Indexes, v.Digest)
		}
	}
	manifest, err := p.newIndex(ctx, next)
	if err != nil {
		return err
	}
	pushed, err := p.pushManifest(ctx, deltaTag(image), manifest, maxDeltaIndex)
	if isImmutable(err) && replaced.digest != "" && len(p.deltas) == len(deltasIn(replaced.Manifest)) {
		return nil // the index has all deltas already
	}
	if err != nil {
		return err
	}
	_, err = p.pushManifest(ctx, lastDeltaTag, manifest, maxDeltaIndex)
	if isImmutable(err) && last.digest != "" {
		return nil // the history is stale, but every version still has its tag
	}
	if err != nil {
		return err
	}
	if err := p.keepLayers(ctx, known); err != nil {
		p.OnSkipped(fmt.Errorf("the registry may drop the layers from which the next version would get deltas: %w", err))
	}
	if err := p.prune(ctx, replaced, pushed, past.Indexes, next.Indexes); err != nil {
		p.OnSkipped(fmt.Errorf("cannot delete a manifest of deltas that is no longer needed: %w", err))
	}
	return ctx.Err()
}

// lostHeads returns the newest version of each series that other series have crowded out. Sites may still be on their
// way to it.
func lostHeads(before, now []version) []version {
	series := func(v version) string { return seriesOf(v.Tag) }
	return slices.DeleteFunc(distinct(before, series), func(head version) bool {
		return slices.ContainsFunc(now, func(v version) bool { return series(v) == series(head) })
	})
}

// newIndex pushes a history, and returns a manifest with it and the deltas.
func (p *publisher) newIndex(ctx context.Context, next history) (ocispec.Manifest, error) {
	data, err := json.Marshal(next)
	if err != nil {
		return ocispec.Manifest{}, err
	}
	blob := describe(deltas.MediaType, data)
	blob.Annotations = map[string]string{annotationHistory: "true"}
	var layers []ocispec.Descriptor
	for _, d := range p.deltas {
		layers = append(layers, d.descriptor())
	}
	slices.Sort(p.covered)
	manifest := newManifest(append(layers, blob))
	manifest.Annotations = map[string]string{annotationFrom: strings.Join(slices.Compact(p.covered), " ")}
	return manifest, p.push(ctx, lastDeltaTag, blob, bytes.NewReader(data))
}

// prune deletes the index that another has replaced, and those of the images that the history has dropped.
func (p *publisher) prune(ctx context.Context, replaced index, pushed digest.Digest, before, now []digest.Digest) error {
	obsolete := []index{replaced}
	for _, image := range before {
		if !slices.Contains(now, image) {
			old, err := p.readIndex(ctx, deltaTag(image))
			if err != nil {
				return err
			}
			obsolete = append(obsolete, old)
		}
	}
	var err error
	for _, old := range obsolete {
		// Without a history, it may be a user's image, or an index that several images share.
		if _, isOwn := historyIn(old.Manifest); isOwn && old.digest != pushed {
			err = cmp.Or(err, p.deleteManifest(ctx, old.digest))
		}
	}
	return err
}

// keepLayers has a manifest refer to the layers of some versions, so that the registry's garbage collection spares
// them. It is not part of the index, which every node downloads.
func (p *publisher) keepLayers(ctx context.Context, versions []version) error {
	old, err := p.readIndex(ctx, basesTag)
	if err != nil {
		return err
	}
	manifest := newManifest(layersOf(versions))
	if old.digest != "" {
		isCurrent := slices.EqualFunc(old.Layers, manifest.Layers, func(a, b ocispec.Descriptor) bool { return a.Digest == b.Digest })
		// Where nothing may be deleted, the tag stays, or else each run would leave a manifest untagged.
		if isCurrent || old.Config.Digest != manifest.Config.Digest || p.deleteManifest(ctx, old.digest) != nil {
			return nil
		}
	}
	_, err = p.pushManifest(ctx, basesTag, manifest, maxManifest)
	return err
}

// isImmutable reports whether a registry may have refused to move a tag. Registries do not agree on a status for that.
// If there is another cause, the push of the deltas fails, too.
func isImmutable(err error) bool {
	answer, ok := errors.AsType[remoteerrors.ErrUnexpectedStatus](err)
	refusals := []int{http.StatusBadRequest, http.StatusForbidden, http.StatusMethodNotAllowed, http.StatusConflict, http.StatusPreconditionFailed}
	return ok && strings.Contains(answer.RequestURL, "/manifests/") && slices.Contains(refusals, answer.StatusCode)
}
