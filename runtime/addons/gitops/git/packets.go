package git

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
)

// The packets without a payload, see gitprotocol-common(5). The scanner of go-git refuses the second.
const (
	flushPacket = "0000"
	delimPacket = "0001"
)

var errNotGit = errors.New("the server does not speak the git protocol")

// refusal is what a server says when it does not carry out a request.
type refusal string

func (r refusal) Error() string { return "the server says: " + cleanText(strings.TrimSpace(string(r))) }

// message is a sequence of packets to send.
type message struct{ bytes.Buffer }

func (m *message) line(format string, args ...any) {
	text := fmt.Sprintf(format, args...)
	fmt.Fprintf(m, "%04x%s\n", len(text)+5, text)
}

// packets reads the packets of a server.
type packets struct {
	r      *bufio.Reader
	buffer []byte
}

func newPackets(r io.Reader) *packets { return &packets{r: bufio.NewReader(r)} }

// next returns the payload of a packet, which is valid until the next call. flush is true for the packet that ends a message.
func (p *packets) next() (payload []byte, flush bool, err error) {
	var head [4]byte
	if _, err := io.ReadFull(p.r, head[:]); err != nil {
		return nil, false, noEOF(err)
	}
	size, err := strconv.ParseUint(string(head[:]), 16, 16)
	if err != nil {
		return nil, false, errNotGit
	}
	if size <= 4 {
		return nil, size == 0, nil
	}
	if size -= 4; int(size) > cap(p.buffer) {
		p.buffer = make([]byte, size)
	}
	payload = p.buffer[:size]
	if _, err := io.ReadFull(p.r, payload); err != nil {
		return nil, false, noEOF(err)
	}
	if text, ok := bytes.CutPrefix(payload, []byte("ERR ")); ok {
		return nil, false, refusal(text)
	}
	return payload, false, nil
}

func noEOF(err error) error {
	if errors.Is(err, io.EOF) {
		return io.ErrUnexpectedEOF
	}
	return err
}

// maxList limits a list of references in bytes: about a million of them.
const maxList = 64 << 20

// lines calls each with the lines up to the end of a message.
func (p *packets) lines(each func(string)) error {
	for total := 0; total < maxList; {
		payload, flush, err := p.next()
		if err != nil || flush {
			return err
		}
		total += len(payload) + 4
		each(strings.TrimSuffix(string(payload), "\n"))
	}
	return fmt.Errorf("the server lists more than %d MiB of references", maxList>>20)
}

// The channels of a side band. The second has progress reports.
const (
	bandData  = 1
	bandError = 3
)

// maxChatter limits what an answer has besides its pack, such as progress reports, in bytes.
const maxChatter = 16 << 20

var errChatter = fmt.Errorf("the server sent more than %d MiB of messages instead of the commit", maxChatter>>20)

// pack skips what precedes the pack in the answer to a fetch, and returns the pack. A client that has said done needs none of that.
func (p *packets) pack() (io.Reader, error) {
	for chatter := 0; chatter < maxChatter; {
		if next, _ := p.r.Peek(4); string(next) == "PACK" { // the server has no side band
			return p.r, nil
		}
		payload, _, err := p.next()
		if err != nil {
			return nil, err
		}
		if len(payload) > 0 && payload[0] <= bandError {
			band := &sideBand{packets: p}
			band.take(payload)
			return band, nil
		}
		chatter += len(payload) + 4
	}
	return nil, errChatter
}

// sideBand reads the data of a side band, up to the end of the message.
type sideBand struct {
	packets *packets
	data    []byte
	chatter int
	err     error
}

func (s *sideBand) take(payload []byte) {
	switch {
	case len(payload) > 1 && payload[0] == bandData:
		s.data = payload[1:]
	case len(payload) > 0 && payload[0] == bandError:
		s.err = refusal(payload[1:])
	default:
		if s.chatter += len(payload) + 4; s.chatter >= maxChatter {
			s.err = errChatter
		}
	}
}

func (s *sideBand) Read(b []byte) (int, error) {
	for len(s.data) == 0 && s.err == nil {
		payload, flush, err := s.packets.next()
		if s.err = err; flush {
			s.err = io.EOF
		}
		s.take(payload)
	}
	if len(s.data) == 0 {
		return 0, s.err
	}
	n := copy(b, s.data)
	s.data = s.data[n:]
	return n, nil
}
