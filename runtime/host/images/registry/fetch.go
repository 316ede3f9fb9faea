package registry

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/containerd/containerd/v2/core/images"
	"github.com/containerd/containerd/v2/core/remotes"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"warren.io/warren/runtime/internal/chans"
)

// fetcher limits how many layers are fetched at once, and counts bytes.
type fetcher struct {
	remotes.Fetcher
	source *Source
	peers  remotes.Fetcher // other nodes, which are asked first; nil: none
	ref    string          // of the image
	// otherPeers finds nodes that have the image by now.
	otherPeers func(context.Context) (remotes.Fetcher, error)
	deltas     *deltaFinder // nil: none are looked for
	// peersAreNear says that the peers are at this node's site, so that they come before deltas, too.
	peersAreNear bool
}

type withoutPeers struct{}

// WithoutPeers returns a context in which content is fetched from its beginning, from registries only,
// and not in chunks.
func WithoutPeers(ctx context.Context) context.Context {
	return context.WithValue(ctx, withoutPeers{}, true)
}

// Fetch implements remotes.Fetcher. The result can seek, so that an interrupted download is resumed.
func (f fetcher) Fetch(ctx context.Context, d ocispec.Descriptor) (io.ReadCloser, error) {
	release, err := f.source.turn(ctx, d)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancelCause(ctx)
	from, err := f.Fetcher.Fetch(ctx, d)
	if err != nil {
		cancel(nil)
		release()
		return nil, err
	}
	s := &stream{source: f.source, ctx: ctx, cancel: cancel, release: release, blob: f.source.board.blob(d)}
	s.watchdog = time.AfterFunc(f.source.stall, func() { cancel(errStalled) })
	s.watchdog.Stop()
	s.blob.forgetSaved()
	s.from, s.patch = from, func() (*patching, error) { return f.patch(ctx, d, s.blob) }
	beginsAgain := ctx.Value(withoutPeers{}) != nil
	if beginsAgain {
		s.blob.set(0)
	}
	asksPeers := f.peers != nil && !beginsAgain
	if !asksPeers || !f.peersAreNear {
		isPatched, err := s.tryDelta()
		if err != nil {
			return nil, errors.Join(err, s.Close())
		}
		if isPatched {
			return s, nil
		}
	}
	from = f.reuse(ctx, d, from, s.blob)
	s.from = from
	if asksPeers {
		if first, err := f.peers.Fetch(ctx, d); err == nil {
			s.from, s.registry, s.switched = first, from, -1
			s.fromOthers = func() (io.ReadCloser, error) {
				others, err := f.otherPeers(ctx)
				if err != nil {
					return nil, err
				}
				return others.Fetch(ctx, d)
			}
			s.blob.setShared()
		}
	}
	return s, nil
}

// turn waits until one more layer may be fetched. Everything else is small and does not wait.
func (s *Source) turn(ctx context.Context, d ocispec.Descriptor) (release func(), err error) {
	if !images.IsLayerType(d.MediaType) {
		return func() {}, nil
	}
	slots := s.clients.Load().slots
	if !chans.Send(ctx, slots, struct{}{}) {
		return nil, ctx.Err()
	}
	return func() { <-slots }, nil
}

var errStalled = errors.New("the registry stopped sending")

// stream is content that is being fetched.
type stream struct {
	source   *Source
	ctx      context.Context // of the request, since Read has no context of its own
	cancel   context.CancelCauseFunc
	release  func()
	from     io.ReadCloser
	registry io.ReadCloser // replaces from when other nodes cannot go on; nil: it has
	blob     *blob         // nil if its progress is not shown
	watchdog *time.Timer
	at, gone int64 // the position, now and when the connection was last lost

	fromOthers func() (io.ReadCloser, error) // finds other nodes that have it, or are fetching it
	switched   int64                         // the position when that was last called; -1: never

	patch func() (*patching, error) // nil once it was called
}

// tryDelta makes the stream read the result of a delta instead of the registry, which has not been asked yet.
func (s *stream) tryDelta() (isPatched bool, _ error) {
	if s.patch == nil {
		return false, nil
	}
	patched, err := s.patch()
	s.patch = nil
	if patched != nil {
		_ = s.from.Close()
		s.from = patched
	}
	return patched != nil, err
}

// Read implements io.Reader.
func (s *stream) Read(p []byte) (int, error) {
	if _, isLocal := s.from.(*patching); isLocal {
		n, err := s.from.Read(p)
		s.blob.add(n, 0)
		return n, err
	}
	if s.registry == nil { // another node may have to wait for content itself, and Peer.Client notices when it is gone
		s.watchdog.Reset(s.source.stall)
	}
	n, err := s.from.Read(p)
	s.watchdog.Stop()
	came := n
	if part, ok := s.from.(*reusing); ok {
		came = part.Received()
		s.blob.addSaved(n - came)
	}
	s.blob.add(n, came)
	s.at += int64(n)
	if came > 0 {
		s.source.board.noteActivity()
		if s.registry == nil && s.source.OnReceived != nil {
			s.source.OnReceived(came)
		}
	}
	switch {
	case err == nil || err == io.EOF: //nolint:errorlint // a wrapped one is that of a connection
	case errors.Is(context.Cause(s.ctx), errStalled):
		err = fmt.Errorf("%w: no data received for %s", errStalled, s.source.stall)
	case s.ctx.Err() != nil:
	case s.at > s.gone && s.reopen() == nil:
		err = nil
	case s.registry != nil && s.switchPeer():
		err = nil
	case s.registry != nil:
		_ = s.from.Close()
		s.from, s.registry = s.registry, nil
		_, err = s.tryDelta()
		if err == nil {
			_, err = s.Seek(s.at, io.SeekStart)
		}
	}
	return n, err
}

// reopen makes the next Read request the rest over a new connection. That ends, since callers have received something since the last time. containerd
// itself reopens connections that were closed, but not those that were reset.
func (s *stream) reopen() error {
	seeker, ok := s.from.(io.Seeker)
	if !ok {
		return errNoRest
	}
	s.gone = s.at
	_, there := seeker.Seek(s.at+1, io.SeekStart) // it keeps the broken connection unless the position changes
	_, back := seeker.Seek(s.at, io.SeekStart)
	return errors.Join(there, back)
}

// switchPeer makes the next Read request the rest from other nodes, if there are any. When the node is gone that has fetched it for a site, all others
// would otherwise turn to the registry.
func (s *stream) switchPeer() bool {
	if s.at <= s.switched {
		return false
	}
	s.switched = s.at
	next, err := s.fromOthers()
	if err != nil {
		return false
	}
	_ = s.from.Close()
	s.from = next
	_, err = s.Seek(s.at, io.SeekStart)
	return err == nil
}

var errNoRest = errors.New("fetch: the download from the registry cannot be resumed")

// Seek implements io.Seeker.
func (s *stream) Seek(offset int64, whence int) (int64, error) {
	seeker, ok := s.from.(io.Seeker)
	if !ok {
		return 0, errNoRest
	}
	at, err := seeker.Seek(offset, whence)
	if err == nil {
		s.at, s.gone = at, at
		s.blob.set(at)
	}
	return at, err
}

// Close implements io.Closer.
func (s *stream) Close() error {
	s.watchdog.Stop()
	err := s.from.Close()
	if s.registry != nil {
		_ = s.registry.Close()
	}
	s.cancel(nil)
	s.release()
	return err
}
