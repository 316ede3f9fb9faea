package imagecopies

import (
	"context"
	"fmt"
	"io"
	"strings"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/api/admission"
	"warren.io/warren/runtime/host"
)

// Recorded returns a machine that records what people do with its images.
func (r *Records) Recorded(h host.API) host.API { return recorded{h, r} }

type recorded struct {
	host.API
	records *Records
}

// ImportImage implements host.Images.
func (h recorded) ImportImage(ctx context.Context, from io.Reader, o host.ImportOptions) ([]host.Image, error) {
	if err := h.records.checkMajority(ctx); err != nil {
		return nil, err
	}
	images, err := h.API.ImportImage(ctx, from, o)
	if err == nil {
		h.records.Imported(context.WithoutCancel(ctx), images) // all of them, since they may be one release
	}
	return images, err
}

// TagImage implements host.Images.
func (h recorded) TagImage(ctx context.Context, ref, name string) (string, error) {
	if err := h.records.checkMajority(ctx); err != nil {
		return "", err
	}
	full, err := h.API.TagImage(ctx, ref, name)
	if err == nil {
		h.records.Imported(ctx, h.find(ctx, full))
	}
	return full, err
}

// PullImage implements host.Images.
func (h recorded) PullImage(ctx context.Context, r host.PullRequest, progress func(host.Pull) error) (host.Image, error) {
	if !r.Registry {
		return h.API.PullImage(ctx, r, progress)
	}
	if err := h.records.checkMajority(ctx); err != nil {
		return host.Image{}, err
	}
	if err := h.records.checkPull(ctx, r.Image); err != nil {
		return host.Image{}, err
	}
	image, err := h.API.PullImage(ctx, r, progress)
	if err == nil {
		h.records.Pulled(ctx, image)
	}
	return image, err
}

// PinImage implements host.Images.
func (h recorded) PinImage(ctx context.Context, ref string, pinned bool) error {
	if err := h.records.checkMajority(ctx); err != nil {
		return err
	}
	err := h.API.PinImage(ctx, ref, pinned)
	if err == nil {
		h.records.Pinned(ctx, h.find(ctx, ref))
	}
	return err
}

// RemoveImage implements host.Images.
func (h recorded) RemoveImage(ctx context.Context, ref string) error {
	if err := h.records.checkMajority(ctx); err != nil {
		return err
	}
	if s := h.records.Store(); s != nil {
		if err := admission.CheckImageRemoval(ctx, s, recordsOf(ref)); err != nil {
			return fmt.Errorf("remove image %s: %w", ref, err)
		}
	}
	restore := h.records.Remove(ctx, ref)
	err := h.API.RemoveImage(ctx, ref)
	if err != nil {
		restore()
	}
	return err
}

// find returns the images with a name or digest.
func (h recorded) find(ctx context.Context, ref string) (found []host.Image) {
	all, _ := h.ListImages(ctx)
	for _, i := range all {
		if i.Digest == ref || !strings.HasPrefix(ref, "sha256:") && v1.ImageName(i.Name) == v1.ImageName(ref) {
			found = append(found, i)
		}
	}
	return found
}
