package server

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"sync"

	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/proto"

	"warren.io/warren/apis/meta"
	"warren.io/warren/apis/rpc"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/api/access"
	"warren.io/warren/runtime/explain/rollouts"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/store"
)

// pullTags asks the registries for the tags of the services among objects, and has nodes fetch those that have moved.
// Unless isForced, it asks only as their pull policies say, and a failure is a finding: the manifests have to work offline.
func (x *writeRequest) pullTags(ctx context.Context, objects []meta.Object, isForced bool) (*rollouts.Tags, []manifest.Finding, error) {
	services := slices.DeleteFunc(slices.Clone(objects), func(o meta.Object) bool { return o.Key().Kind != v1.ServiceKind.Name })
	connect := sync.OnceValues(func() (rollouts.Gateways, error) { return x.gateways(ctx) })
	if isForced {
		if _, err := connect(); err != nil {
			return nil, nil, err
		}
	}
	if len(services) == 0 {
		return &rollouts.Tags{}, nil, nil
	}
	ctx, done := x.calls.life.with(ctx)
	defer done()
	tags, err := rollouts.ReadTags(ctx, x.to)
	if isOutsideGrant := !isForced && errors.Is(err, store.ErrForbidden); err != nil && !isOutsideGrant {
		return nil, nil, err
	}
	tags.IsForced = isForced
	var unpulled []manifest.Finding
	for _, o := range services {
		svc := o.(*v1.Service)
		for _, tag := range svc.Spec.Tags() {
			err := tags.Pull(ctx, x.to, svc, tag, func(have string) (string, error) {
				gateways, err := connect()
				if err != nil {
					return "", err
				}
				return gateways.Pull(ctx, tag.Image, func(node string) (string, error) { return x.pullOn(ctx, node, tag.Image, have) })
			})
			switch {
			case ctx.Err() != nil:
				return nil, nil, context.Cause(ctx)
			case err != nil && isForced:
				return nil, nil, httpError{http.StatusBadGateway, err}
			case err != nil:
				unpulled = append(unpulled, manifest.Finding{Reason: rollouts.ImageOutdated, Object: svc.Key(),
					Message: fmt.Sprintf("service/%s uses what the cluster has: %v", svc.Metadata.Name, err)})
			}
		}
	}
	return tags, unpulled, nil
}

// gateways returns the nodes that ask registries, if the caller may have them pull.
func (x *writeRequest) gateways(ctx context.Context) (none rollouts.Gateways, err error) {
	if err := x.objects.access.Authorize(ctx, access.CallerOf(ctx), rpc.Warren_PullImage_FullMethodName); err != nil {
		return none, err
	}
	state, err := manifest.ListKinds(ctx, x.to, v1.NodeKind.Name, v1.TaskKind.Name)
	return rollouts.NewGateways("", host.ImageNodes(state), state), err
}

// pullOn does what the calls ResolveImage and PullImage do on a node, and leaves the same entries in the audit log.
func (x *writeRequest) pullOn(ctx context.Context, node, image, have string) (string, error) {
	ctx = metadata.NewIncomingContext(ctx, metadata.Pairs(rpc.NodeHeader, node))
	h, err := x.machines.ofNode(ctx, "images")
	if err != nil {
		return "", err
	}
	var digest string
	err = x.calls.confine(ctx, rpc.Tags_ResolveImage_FullMethodName, &rpc.ResolveImageRequest{Image: image},
		func(ctx context.Context) (_ proto.Message, err error) {
			digest, err = h.ResolveImage(ctx, image)
			return nil, err
		})
	if err != nil || digest == have || x.to.dryRun {
		return digest, err
	}
	call := x.calls.auditor.Begin(ctx, rpc.Warren_PullImage_FullMethodName)
	call.Received(&rpc.PullImageRequest{Image: image, Digest: digest})
	r := &rpc.PullImageRequest{Image: image, Digest: digest, Registry: true}
	err = x.calls.confine(ctx, rpc.Warren_PullImage_FullMethodName, r, func(ctx context.Context) (proto.Message, error) {
		_, err := x.machines.pull(ctx, h, r.Host(), func(host.Pull) error { return nil })
		return nil, err
	})
	call.End(ctx, err)
	return digest, err
}
