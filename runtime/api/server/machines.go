package server

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"

	"google.golang.org/grpc"

	"warren.io/warren/apis/rpc"
	"warren.io/warren/runtime/host"
)

// Limits of log messages.
const (
	logQueue = 1024     // lines that wait for a reader
	logPart  = 24 << 10 // bytes per message, plus the rest of a line: like rpc.ChunkSize, but lines may be long
	logExtra = 32       // bytes of a line besides its text, roughly
)

func notServed(what string) error { return fmt.Errorf("%s: %w", what, rpc.ErrNotServed) }

// Hosts finds the machine that a call is about.
type Hosts interface {
	// OfNode returns the machine of a node, "" for the one that is asked.
	OfNode(ctx context.Context, node string) (host.API, error)
	// OfTask returns the machine that a task is on.
	OfTask(ctx context.Context, task string) (host.API, error)
	// Connect returns the API of another node, or nil for the one that is asked, which "" names, too.
	Connect(ctx context.Context, node string) (grpc.ClientConnInterface, error)
	// NodeOfTask returns the name of the node of OfTask.
	NodeOfTask(ctx context.Context, task string) string
	// OfVolume returns the machine that has the data of a volume, or the node if that is not "", and what the volume is called there. Calls to
	// that machine need the context that it returns.
	OfVolume(ctx context.Context, volume, node string) (context.Context, host.Snapshots, string, error)
	// WithImage returns where another node gets an image.
	WithImage(ctx context.Context, node, image string) (*rpc.LocateImageResponse, error)
	// AnnouncePull notes that a node is told to fetch an image, so that others at its site get it from there. The caller reports the end.
	AnnouncePull(node, image string) (done func(fetched bool))
	// DialImages connects to the image server of a node, "" for the one that is asked, without the mesh.
	DialImages(ctx context.Context, node string) (net.Conn, error)
	// ResolveElsewhere returns what nodes other than one hear from the registry about a tag, or "".
	ResolveElsewhere(ctx context.Context, node, image string) (string, error)
	// ImageRegistry returns the images of the node that is asked.
	ImageRegistry() (host.ImageRegistry, error)
	// DeleteImage removes a tag from a repository, or with a digest all tags that have it, on all managers.
	DeleteImage(ctx context.Context, repository, reference string) error
}

// machines finds the same, if there are any.
type machines struct{ Hosts }

// ofNode returns the machine of the node that a call is for.
func (m machines) ofNode(ctx context.Context, what string) (host.API, error) {
	if m.Hosts == nil {
		return nil, notServed(what)
	}
	return m.OfNode(ctx, TargetNode(ctx))
}

// ofTask returns the machine that a task is on.
func (m machines) ofTask(ctx context.Context, task, what string) (host.API, error) {
	if m.Hosts == nil {
		return nil, notServed(what)
	}
	return m.OfTask(ctx, task)
}

// Logs implements the API.
func (s warrenServer) Logs(r *rpc.LogsRequest, out grpc.ServerStreamingServer[rpc.LogsResponse]) error {
	h, err := s.logReader(out.Context(), r.GetTask())
	if err != nil {
		return err
	}
	ctx, done := s.life.with(out.Context())
	defer done()
	box := newSendQueue(out.Context(), logQueue, func(next host.LogLine, more <-chan host.LogLine) error {
		return out.Send(batchLogLines(next, more))
	})
	err = h.ReadLogs(ctx, r.GetTask(), r.Options(), func(l host.LogLine) error { return box.put(ctx, l, 0) })
	return box.finish(out.Context(), err)
}

// batchLogLines puts the lines that are waiting into one message: a busy task needs few messages, and a quiet one is not delayed.
func batchLogLines(next host.LogLine, more <-chan host.LogLine) *rpc.LogsResponse {
	m, size := &rpc.LogsResponse{}, 0
	for {
		m.Lines = append(m.Lines, rpc.ToLogLine(next))
		if size += len(next.Text) + logExtra; size >= logPart {
			return m
		}
		select {
		case l, ok := <-more:
			if !ok {
				return m
			}
			next = l
		default:
			return m
		}
	}
}

// ImportImage implements the API.
func (s warrenServer) ImportImage(in grpc.ClientStreamingServer[rpc.ImportImageRequest, rpc.ImportImageResponse]) error {
	h, err := s.machines.ofNode(in.Context(), "images")
	if err != nil {
		return err
	}
	first, err := in.Recv()
	if err != nil && !errors.Is(err, io.EOF) {
		return err
	}
	rest := newArchiveReader(in.Context(), s.Server, first.GetData(), in.Recv)
	rest.err = err // an empty request is an empty archive
	added, err := h.ImportImage(in.Context(), rest, host.ImportOptions{Pin: first.GetPin(), Name: first.GetName()})
	if err != nil {
		return err
	}
	return in.SendAndClose(&rpc.ImportImageResponse{Images: rpc.ToImages(added)})
}

// streamReader reads the data of a stream of messages.
type streamReader struct {
	recv func() ([]byte, error)
	rest []byte
	err  error
}

func newStreamReader[M interface{ GetData() []byte }](first []byte, recv func() (M, error)) *streamReader {
	return &streamReader{rest: first, recv: func() ([]byte, error) {
		m, err := recv()
		return m.GetData(), err
	}}
}

// Read implements io.Reader.
func (p *streamReader) Read(b []byte) (int, error) {
	for len(p.rest) == 0 {
		if p.err != nil {
			return 0, p.err
		}
		p.rest, p.err = p.recv()
	}
	n := copy(b, p.rest)
	p.rest = p.rest[n:]
	return n, nil
}

// ListImages implements the API.
func (s warrenServer) ListImages(ctx context.Context, _ *rpc.ListImagesRequest) (*rpc.ListImagesResponse, error) {
	h, err := s.machines.ofNode(ctx, "images")
	if err != nil {
		return nil, err
	}
	list, err := h.ListImages(ctx)
	if err != nil {
		return nil, err
	}
	return &rpc.ListImagesResponse{Images: rpc.ToImages(list)}, nil
}

// PinImage implements the API.
func (s warrenServer) PinImage(ctx context.Context, r *rpc.PinImageRequest) (*rpc.PinImageResponse, error) {
	h, err := s.machines.ofNode(ctx, "images")
	if err != nil {
		return nil, err
	}
	return &rpc.PinImageResponse{}, h.PinImage(ctx, r.GetImage(), r.GetPinned())
}

// TagImage implements the API.
func (s warrenServer) TagImage(ctx context.Context, r *rpc.TagImageRequest) (*rpc.TagImageResponse, error) {
	h, err := s.machines.ofNode(ctx, "images")
	if err != nil {
		return nil, err
	}
	name, err := h.TagImage(ctx, r.GetImage(), r.GetName())
	return &rpc.TagImageResponse{Name: name}, err
}

// RemoveImage implements the API.
func (s warrenServer) RemoveImage(ctx context.Context, r *rpc.RemoveImageRequest) (*rpc.RemoveImageResponse, error) {
	h, err := s.machines.ofNode(ctx, "images")
	if err != nil {
		return nil, err
	}
	return &rpc.RemoveImageResponse{}, h.RemoveImage(ctx, r.GetImage())
}

// WatchPulls implements the API.
func (s warrenServer) WatchPulls(_ *rpc.WatchPullsRequest, out grpc.ServerStreamingServer[rpc.WatchPullsResponse]) error {
	h, err := s.machines.ofNode(out.Context(), "progress of pulls")
	if err != nil {
		return err
	}
	ctx, done := s.life.with(out.Context())
	defer done()
	latest := newSendQueue(out.Context(), 1, func(m *rpc.WatchPullsResponse, _ <-chan *rpc.WatchPullsResponse) error { return out.Send(m) })
	err = h.WatchPulls(ctx, func(all []host.Pull) error { return latest.put(ctx, rpc.ToPulls(all), 0) })
	return latest.finish(out.Context(), err)
}

// Bundles applies signed files with manifests and images, and makes archives for them.
type Bundles interface {
	// ApplyBundle applies a bundle to the cluster as a whole, or not at all.
	ApplyBundle(ctx context.Context, from io.Reader) (rpc.AppliedBundle, error)
	// ExportImages writes images of this node as an OCI archive, without the layers of these digests.
	ExportImages(ctx context.Context, w io.Writer, images, without []string) error
}

// bundlesServer implements the Bundles service.
type bundlesServer struct {
	rpc.UnimplementedBundlesServer
	*Server
}

// Apply implements the API.
func (b bundlesServer) Apply(in grpc.ClientStreamingServer[rpc.ApplyBundleRequest, rpc.ApplyBundleResponse]) error {
	if b.config.Bundles == nil {
		return notServed("bundles")
	}
	ctx, done := b.life.with(in.Context())
	defer done()
	applied, err := b.config.Bundles.ApplyBundle(ctx, newArchiveReader(ctx, b.Server, nil, in.Recv))
	if err != nil {
		return err
	}
	return in.SendAndClose(rpc.ToAppliedBundle(applied))
}

// Export implements the API.
func (b bundlesServer) Export(r *rpc.ExportImagesRequest, out grpc.ServerStreamingServer[rpc.ExportImagesResponse]) error {
	if b.config.Bundles == nil {
		return notServed("bundles")
	}
	ctx, done := b.life.with(out.Context())
	defer done()
	to := chunkWriter(func(p []byte) error { return out.Send(&rpc.ExportImagesResponse{Data: p}) })
	return b.config.Bundles.ExportImages(ctx, to, r.GetImages(), r.GetWithout())
}
