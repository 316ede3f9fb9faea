package warrenctl

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/fake"
	"warren.io/warren/runtime/store"
)

// someNodes are machines that differ by their images: those in the annotation images of the node. The others are all the same one.
type someNodes struct {
	fake.API
	store store.Store
}

// OfNode implements server.Hosts.
func (s someNodes) OfNode(ctx context.Context, name string) (host.API, error) {
	o, err := s.store.Get(ctx, meta.Key{Kind: v1.NodeKind.Name, Name: name})
	if err != nil || o.Meta().Annotations["images"] == "" {
		return s.API, nil
	}
	if o.(*v1.Node).Status.State != v1.NodeReady {
		return nil, fmt.Errorf("%w: node %s does not answer", store.ErrUnavailable, name)
	}
	there, own := s.API, &nodeStock{}
	there.Images, there.Pulls = own, own
	return there, json.Unmarshal([]byte(o.Meta().Annotations["images"]), own)
}

// nodeStock has the images and pulls of a node, and those that are Gone by the time they are removed. If the node is Full it takes no more, and if it is
// Old it knows no PullImage.
type nodeStock struct {
	someImages
	Has   []host.Image
	Gone  []string
	Pulls []host.Pull
	Full  bool
}

func (s *nodeStock) PullImage(_ context.Context, r host.PullRequest, progress func(host.Pull) error) (host.Image, error) {
	if s.Full {
		return host.Image{}, errors.New("the disk is full")
	}
	return host.Image{Name: r.Image, Digest: r.Digest}, progress(host.Pull{Name: r.Image, Phase: host.PullFetching, Done: 1 << 20, Total: 2 << 20})
}

func (s *nodeStock) ListImages(context.Context) ([]host.Image, error) { return s.Has, nil }

func (s *nodeStock) RemoveImage(_ context.Context, name string) error {
	if slices.Contains(s.Gone, name) || !slices.ContainsFunc(s.Has, func(i host.Image) bool { return i.Name == name }) {
		return host.ErrNotFound
	}
	if s.Full {
		return fmt.Errorf("remove image %s: task web-1-1 uses it", name)
	}
	return nil
}

func (s *nodeStock) WatchPulls(ctx context.Context, emit func([]host.Pull) error) error {
	if err := emit(s.Pulls); err != nil {
		return err
	}
	<-ctx.Done()
	return ctx.Err()
}
