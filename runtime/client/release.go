package client

import (
	"context"
	"slices"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"warren.io/warren/apis/meta"
	"warren.io/warren/apis/rpc"
	"warren.io/warren/runtime/policy"
)

// ErrTooOld means that a node runs a release from before the last one. It has not got the call.
var ErrTooOld = policy.ErrTooOld

// probeMethod is a call that the last release has added. That release does not name itself without its store.
const probeMethod = rpc.SignOn_IdentityProvider_FullMethodName

// forAnyRelease are the calls that a node gets however old it is. They are needed to upgrade it.
var forAnyRelease = []string{probeMethod, rpc.Warren_Info_FullMethodName, rpc.Warren_Stop_FullMethodName}

// releaseOptions make each call name this release, and keep it from a node that is too old.
func (c *Conn) releaseOptions(o Options) []grpc.DialOption {
	prepare := func(ctx context.Context, method string, opts []grpc.CallOption) (context.Context, error) {
		if !o.AnyRelease && !slices.Contains(forAnyRelease, method) {
			if err := c.checkRelease(ctx, waitsForReady(opts)); err != nil {
				return nil, err
			}
		}
		return metadata.AppendToOutgoingContext(ctx, rpc.ReleaseHeader, meta.Release), nil
	}
	unary := func(ctx context.Context, method string, in, out any, cc *grpc.ClientConn, do grpc.UnaryInvoker,
		opts ...grpc.CallOption) error {
		ctx, err := prepare(ctx, method, opts)
		if err != nil {
			return err
		}
		return do(ctx, method, in, out, cc, opts...)
	}
	stream := func(ctx context.Context, desc *grpc.StreamDesc, cc *grpc.ClientConn, method string, do grpc.Streamer,
		opts ...grpc.CallOption) (grpc.ClientStream, error) {
		ctx, err := prepare(ctx, method, opts)
		if err != nil {
			return nil, err
		}
		return do(ctx, desc, cc, method, opts...)
	}
	return []grpc.DialOption{grpc.WithUnaryInterceptor(unary), grpc.WithStreamInterceptor(stream)}
}

func waitsForReady(opts []grpc.CallOption) bool {
	return slices.ContainsFunc(opts, func(o grpc.CallOption) bool {
		option, ok := o.(grpc.FailFastCallOption)
		return ok && !option.FailFast
	})
}

// CheckRelease returns nil if the node answers, and runs the last release or a later one. It works for any caller, and
// also while the node has no store.
func (c *Conn) CheckRelease(ctx context.Context) error {
	return c.explain(ctx, c.checkRelease(ctx, false))
}

// checkRelease asks once for each connection. The request cannot be decoded, so a node that knows the call fails
// before it looks at the caller or the store.
func (c *Conn) checkRelease(ctx context.Context, waitForReady bool) error {
	if cc, ok := c.transport.(*grpc.ClientConn); ok && cc.GetState() == connectivity.Ready && c.isRecent.Load() {
		return nil
	}
	request := &rpc.IdentityProviderRequest{}
	request.ProtoReflect().SetUnknown([]byte{0xff})
	err := c.transport.Invoke(ctx, probeMethod, request, &rpc.IdentityProviderResponse{}, grpc.WaitForReady(waitForReady))
	switch status.Code(err) {
	case codes.Internal:
		c.isRecent.Store(true)
		return nil
	case codes.Unimplemented, codes.PermissionDenied: // strangers get the latter for all calls that a node lacks
		return policy.RefuseOld("warren at " + c.target)
	}
	return err
}
