package git

import (
	"errors"
	"io"
	"strings"

	"github.com/go-git/go-git/v5/plumbing"
)

// agent begins with git/, without which some servers refuse the smart protocol.
const agent = "git/2.0-warren"

// greeting is what a server says first, see gitprotocol-v2(5) and gitprotocol-pack(5).
type greeting struct {
	v2           bool
	capabilities map[string]string
	listed       map[string]plumbing.Hash // before version 2, a server lists its references unasked
}

func (g *greeting) read(p *packets) error {
	*g = greeting{capabilities: map[string]string{}, listed: map[string]plumbing.Hash{}}
	preface := false
	take := func(line string) {
		switch {
		case strings.HasPrefix(line, "# service="): // over HTTP; it may be a message of its own
			preface = true
			return
		case line == "version 2":
			g.v2 = true
		case g.v2:
			g.add(line)
			if features, ok := strings.CutPrefix(line, "fetch="); ok {
				g.add(strings.Fields(features)...)
			}
		default:
			ref, capabilities, _ := strings.Cut(line, "\x00")
			g.add(strings.Fields(capabilities)...)
			addRef(g.listed, ref)
		}
		preface = false
	}
	err := p.lines(take)
	if err == nil && preface {
		err = p.lines(take)
	}
	if err != nil {
		return err
	}
	return checkFormat(g.capabilities["object-format"])
}

func (g *greeting) add(capabilities ...string) {
	for _, c := range capabilities {
		name, value, _ := strings.Cut(c, "=")
		g.capabilities[name] = value
	}
}

func (g *greeting) can(capability string) bool {
	_, ok := g.capabilities[capability]
	return ok
}

// maySendBlobs reports whether it is worth asking for a blob by its hash. Servers do not say so reliably.
func (g *greeting) maySendBlobs() bool {
	return g.v2 || g.can("filter") || g.can("allow-reachable-sha1-in-want")
}

// addRef adds the reference in a line like HASH NAME [peeled:HASH].
func addRef(refs map[string]plumbing.Hash, line string) {
	words := strings.Split(line, " ")
	if len(words) < 2 || !plumbing.IsHash(words[0]) || plumbing.NewHash(words[0]).IsZero() {
		return
	}
	refs[words[1]] = plumbing.NewHash(words[0])
	for _, word := range words[2:] {
		if h, ok := strings.CutPrefix(word, "peeled:"); ok {
			refs[words[1]+peeledSuffix] = plumbing.NewHash(h)
		}
	}
}

// command begins a request in version 2.
func (g *greeting) command(name string) *message {
	m := &message{}
	if m.line("command=%s", name); g.can("agent") {
		m.line("agent=%s", agent)
	}
	m.WriteString(delimPacket)
	return m
}

// refs returns at least the references that begin with one of the prefixes.
func (s *server) refs(prefixes []string, peel bool) (map[string]plumbing.Hash, error) {
	if err := s.connect(); err != nil || !s.v2 {
		return s.listed, err
	}
	m := s.command("ls-refs")
	if peel {
		m.line("peel")
	}
	for _, prefix := range prefixes {
		m.line("ref-prefix %s", prefix)
	}
	m.WriteString(flushPacket)
	refs := map[string]plumbing.Hash{}
	return refs, s.exchange(m, func(p *packets) error { return p.lines(func(line string) { addRef(refs, line) }) })
}

// request says what a pack is to have.
type request struct {
	wants []plumbing.Hash
	// commit means that wants is a commit or a tag, which is to come without its history.
	commit bool
	// haves are commits that are here, also without their history.
	haves []plumbing.Hash
	// filter leaves out all blobs, if the server can.
	filter bool
}

// encode returns a request. It needs no negotiation, since there are few haves.
//
// It asks for a thin pack because git only then leaves out the unchanged files of a commit whose history is cut off.
func (g *greeting) encode(r request) *message {
	m, options := &message{}, ""
	if g.v2 {
		m = g.command("fetch")
		m.line("thin-pack")
		m.line("ofs-delta")
		m.line("no-progress")
	} else {
		options = g.options()
	}
	for _, h := range r.wants {
		m.line("want %s%s", h, options)
		options = ""
	}
	if r.commit && g.can("shallow") {
		for _, h := range r.haves {
			m.line("shallow %s", h)
		}
		m.line("deepen 1")
	}
	if r.filter && g.can("filter") {
		m.line("filter blob:none")
	}
	if !g.v2 {
		m.WriteString(flushPacket)
	}
	for _, h := range r.haves {
		m.line("have %s", h)
	}
	if m.line("done"); g.v2 {
		m.WriteString(flushPacket)
	}
	return m
}

// options returns the capabilities that a request uses before version 2, each after a space. Azure DevOps insists on multi_ack.
func (g *greeting) options() (text string) {
	for _, choices := range []string{"multi_ack_detailed multi_ack", "side-band-64k side-band", "thin-pack", "ofs-delta", "no-progress",
		"shallow", "filter"} {
		for _, c := range strings.Fields(choices) {
			if g.can(c) {
				text += " " + c
				break
			}
		}
	}
	if g.can("agent") {
		text += " agent=" + agent
	}
	return text
}

// fetch sends a request, and passes the pack to store.
func (s *server) fetch(r request, store func(io.Reader) error) error {
	return s.exchange(s.encode(r), func(p *packets) error {
		pack, err := p.pack()
		if err != nil {
			return err
		}
		counted := &countingReader{r: pack, count: &s.fetched}
		if err := store(counted); err != nil {
			return counted.cause(err)
		}
		if s.v2 { // the next answer follows on the same stream
			_, err = io.Copy(io.Discard, counted)
		}
		return err
	})
}

// countingReader fails after maxFetched bytes in all.
type countingReader struct {
	r     io.Reader
	count *int64
	err   error
}

func (c *countingReader) Read(b []byte) (n int, err error) {
	n, c.err = c.r.Read(b)
	if *c.count += int64(n); *c.count > maxFetched {
		c.err = errTooLarge
	}
	return n, c.err
}

// cause returns why reading has failed, if it has: the decoders do not always wrap that.
func (c *countingReader) cause(err error) error {
	if c.err != nil && !errors.Is(c.err, io.EOF) {
		return c.err
	}
	return noEOF(err)
}
