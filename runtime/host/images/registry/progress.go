package registry

import (
	"cmp"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/containerd/containerd/v2/core/images"
	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/internal/chans"
)

// board has the progress of all pulls, in memory only.
type board struct {
	mu      sync.Mutex
	pulls   map[*Pull]bool
	blobs   map[digest.Digest]*blob
	changed chans.Signal // when a pull begins, ends, finds more content or completes some

	received atomic.Int64 // when content came last, or a pull began, in Unix nanoseconds
}

// noteActivity keeps the pulls from counting as stalled.
func (b *board) noteActivity() { b.received.Store(time.Now().UnixNano()) }

// blob is the progress of one piece of content. Pulls that need the same one share it.
type blob struct {
	mu    sync.Mutex
	size  int64
	have  int64
	came  int64 // over the network
	users int   // guarded by the board
	speed meter
	grown chans.Signal // when more is here, or no pull fetches it any longer
	// shared says that other nodes were asked for it, and assembled that parts of it were here.
	shared, assembled bool
	saved             int64 // by those parts
	miss              *miss // why it has no delta, until that is reported
}

func (b *blob) update(change func()) {
	if b != nil {
		b.mu.Lock()
		defer b.mu.Unlock()
		change()
	}
}

func (b *blob) setShared()               { b.update(func() { b.shared = true }) }
func (b *blob) setAssembled(saved int64) { b.update(func() { b.assembled, b.saved = true, saved }) }
func (b *blob) setMiss(m *miss)          { b.update(func() { b.miss = m }) }
func (b *blob) addSaved(n int)           { b.update(func() { b.saved += int64(n) }) }

// forgetSaved is for content that is fetched again, since what was put together has turned out wrong.
func (b *blob) forgetSaved() { b.update(func() { b.saved = 0 }) }

func (b *blob) present() (n int64) {
	b.update(func() { n = b.have })
	return n
}

// add counts bytes that are here now, and those that have come over the network.
func (b *blob) add(n, came int) {
	if b == nil || n <= 0 && came <= 0 {
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.have += int64(n)
	b.came += int64(came)
	b.speed.add(time.Now(), int64(came))
	b.grown.Broadcast()
}

// set sets how many bytes are here.
func (b *blob) set(n int64) {
	if b == nil {
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.have = n
	b.grown.Broadcast()
}

func (b *blob) read(now time.Time) (have, size, speed int64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return min(b.have, b.size), b.size, b.speed.rate(now)
}

// Pull is an image that is being fetched.
type Pull struct {
	board    *board
	onEvent  func(host.Event) // may be nil
	name     string
	started  time.Time
	answered chan struct{}
	refs     []string // guarded by the board, as all fields below
	target   ocispec.Descriptor
	blobs    []*blob
	parts    map[digest.Digest]ocispec.Descriptor
	unread   map[digest.Digest]bool // manifests and indexes that may name more parts
}

// Begin adds a pull, until End.
func (s *Source) Begin(name string) *Pull {
	p := &Pull{board: &s.board, onEvent: s.OnEvent, name: name, started: time.Now(), answered: make(chan struct{}), parts: map[digest.Digest]ocispec.Descriptor{},
		unread: map[digest.Digest]bool{}}
	s.board.received.Store(p.started.UnixNano())
	s.board.change(func() {
		if s.board.pulls == nil {
			s.board.pulls, s.board.blobs = map[*Pull]bool{}, map[digest.Digest]*blob{}
		}
		s.board.pulls[p] = true
	})
	return p
}

// End removes the pull, whether it has succeeded or not.
func (p *Pull) End() {
	p.reportMisses()
	p.board.change(func() {
		delete(p.board.pulls, p)
		for d := range p.parts {
			b := p.board.blobs[d]
			b.mu.Lock()
			b.grown.Broadcast()
			b.mu.Unlock()
			if b.users > 1 {
				b.users--
			} else {
				delete(p.board.blobs, d)
			}
		}
	})
}

// AddRef adds a name by which a task refers to the image.
func (p *Pull) AddRef(ref string) {
	p.board.change(func() {
		if !slices.Contains(p.refs, ref) {
			p.refs = append(p.refs, ref)
		}
	})
}

// Need adds content that the image has. have returns how much of it is here already.
func (p *Pull) Need(d ocispec.Descriptor, have func() int64) {
	if _, known := p.Part(d.Digest); known {
		return
	}
	begun := have()
	p.board.change(func() {
		if _, known := p.parts[d.Digest]; known {
			return
		}
		b := p.board.blobs[d.Digest]
		if b == nil {
			b = &blob{size: d.Size, have: begun}
			p.board.blobs[d.Digest] = b
		}
		if b.users++; len(p.parts) == 0 {
			p.target = d
			close(p.answered)
		}
		p.parts[d.Digest] = d
		if images.IsManifestType(d.MediaType) || images.IsIndexType(d.MediaType) {
			p.unread[d.Digest] = true
		}
		p.blobs = append(p.blobs, b)
	})
}

// Answered returns a channel that is closed when the registry has said what the image is.
func (p *Pull) Answered() <-chan struct{} { return p.answered }

// Target returns what the name of the image refers to, once the registry has said that.
func (p *Pull) Target() (ocispec.Descriptor, bool) {
	p.board.mu.Lock()
	defer p.board.mu.Unlock()
	return p.target, len(p.parts) > 0
}

// Received returns how many bytes of its content have arrived since the pull began.
func (p *Pull) Received() (sum int64) {
	p.board.mu.Lock()
	defer p.board.mu.Unlock()
	for _, b := range p.blobs {
		b.mu.Lock()
		sum += b.came
		b.mu.Unlock()
	}
	return sum
}

// Part returns a piece of content that the image is known to need.
func (p *Pull) Part(d digest.Digest) (ocispec.Descriptor, bool) {
	p.board.mu.Lock()
	defer p.board.mu.Unlock()
	part, ok := p.parts[d]
	return part, ok
}

// Expects reports whether the pull will fetch a piece of content, or may do so: its image can have others for other platforms.
func (p *Pull) Expects(d digest.Digest) bool {
	p.board.mu.Lock()
	defer p.board.mu.Unlock()
	_, known := p.parts[d]
	return p.board.pulls[p] && (known || len(p.parts) == 0 || len(p.unread) > 0)
}

// Grown returns a channel that is closed when more of a piece of content has come, and whether the pull still fetches it.
func (p *Pull) Grown(d digest.Digest) (more <-chan struct{}, fetching bool) {
	p.board.mu.Lock()
	defer p.board.mu.Unlock()
	b := p.board.blobs[d]
	if b == nil || !p.board.pulls[p] {
		return nil, false
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.grown.Next(), true
}

// Shared reports whether some of a piece of content may have come from elsewhere than its registry. Without a pull, nobody knows.
func (p *Pull) Shared(d ocispec.Descriptor) bool {
	if p == nil {
		return true
	}
	b := p.board.blob(d)
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.shared || b.assembled
}

// FromPeers reports whether other nodes were asked for a piece of content.
func (p *Pull) FromPeers(d ocispec.Descriptor) (shared bool) {
	b := p.board.blob(d)
	b.update(func() { shared = b.shared })
	return shared
}

// State returns how far the pull is.
func (p *Pull) State() host.Pull {
	p.board.mu.Lock()
	defer p.board.mu.Unlock()
	return p.read(time.Now())
}

// Have notes that a piece of content is complete, and that Need was called for all that it names.
func (p *Pull) Have(d ocispec.Descriptor) {
	p.board.blob(d).set(d.Size)
	p.board.change(func() { delete(p.unread, d.Digest) }) // other nodes may wait for it
}

func (b *board) blob(d ocispec.Descriptor) *blob {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.blobs[d.Digest]
}

// change changes the board and wakes those who watch it.
func (b *board) change(do func()) {
	b.mu.Lock()
	defer b.mu.Unlock()
	do()
	b.changed.Broadcast()
}

// Changed returns a channel that is closed when a pull begins, ends, finds more content or completes some, but not when
// counters change.
func (s *Source) Changed() <-chan struct{} {
	s.board.mu.Lock()
	defer s.board.mu.Unlock()
	return s.board.changed.Next()
}

// Stalled reports whether nothing has come for a while, for any pull.
func (s *Source) Stalled() bool {
	return time.Since(time.Unix(0, s.board.received.Load())) > s.stall
}

// Pulls returns all pulls in progress, sorted by name.
func (s *Source) Pulls() []host.Pull {
	s.board.mu.Lock()
	defer s.board.mu.Unlock()
	now := time.Now()
	all := make([]host.Pull, 0, len(s.board.pulls))
	for p := range s.board.pulls {
		all = append(all, p.read(now))
	}
	slices.SortFunc(all, func(a, b host.Pull) int {
		return cmp.Or(cmp.Compare(a.Name, b.Name), a.Started.Compare(b.Started))
	})
	return all
}

func (p *Pull) read(now time.Time) host.Pull {
	out := host.Pull{Name: p.name, Refs: slices.Sorted(slices.Values(p.refs)), Started: p.started, Phase: host.PullFetching}
	for _, b := range p.blobs {
		have, size, speed := b.read(now)
		out.Done, out.Total, out.Rate = out.Done+have, out.Total+size, out.Rate+speed
		b.update(func() { out.Downloaded, out.Saved = out.Downloaded+b.came, out.Saved+max(b.saved, 0) })
	}
	switch {
	case out.Total == 0:
		out.Phase = host.PullResolving
	case out.Done == out.Total:
		out.Phase, out.Rate = host.PullUnpacking, 0
	}
	return out
}
