package blocks

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"

	"warren.io/warren/runtime/host/volumes/mirror"
)

var errGreeting = fmt.Errorf("%w in place of the greeting", errInvalid)

// Sender serves the rounds of a Replica. It remembers the replica's index, so that the replica need only name it.
// The zero value is ready for use.
type Sender struct {
	mu       sync.Mutex
	key      Key
	known    map[Hash]*Index // by digest: the result of the last round, and its base in case it did not arrive
	scrubbed time.Time
}

// Send serves one round, and reads nothing from conn that follows it.
// It does not learn whether the replica has stored the result.
func (s *Sender) Send(ctx context.Context, conn io.ReadWriter, source Source) (Result, error) {
	result, err := s.send(ctx, conn, source)
	if errors.Is(err, errIndexLost) { // the replica has it
		s.remember(Key{}, nil)
	}
	return result, err
}

func (s *Sender) send(ctx context.Context, conn io.ReadWriter, source Source) (Result, error) {
	greeting := make([]byte, len(Greeting))
	if _, err := io.ReadFull(conn, greeting); err != nil {
		return Result{}, err
	}
	if string(greeting) != Greeting {
		return Result{}, errGreeting
	}
	if _, err := conn.Write([]byte{accepted}); err != nil {
		return Result{}, err
	}
	in, out := &frameReader{in: conn}, newFrameWriter(conn)
	o, base, err := s.readRequest(in, out)
	if err != nil {
		return Result{}, err
	}
	began := time.Now()
	s.mu.Lock()
	o.frequent, o.scrubbed = true, periodSince(&s.scrubbed)
	s.mu.Unlock()
	var payload []byte
	o.Sink = func(b Block) error {
		payload = append(appendNumbers(payload[:0], b.file, b.inode, uint64(b.Number)), b.Data...)
		return out.put(frameBlock, payload)
	}
	o.dropped = func(file uint64) error { return out.put(frameDrop, appendNumbers(nil, file)) }
	result, err := source(ctx, o)
	digest := base
	if err == nil && result.Index != o.Base {
		digest = result.Index.digest()
	}
	if err != nil {
		s.remember(o.Key, map[Hash]*Index{base: o.Base})
		if ctx.Err() == nil && out.put(frameError, encodeError(err)) == nil {
			_ = out.Flush() // the connection may be broken, too
		}
		return result, err
	}
	s.remember(o.Key, map[Hash]*Index{base: o.Base, digest: result.Index})
	err = out.put(frameResult, appendNumbers(appendText(nil, digest[:]), uint64(max(0, result.At.Sub(began))),
		bit(result.Changed), uint64(result.Files), uint64(result.Bytes), uint64(result.Read), uint64(result.Pause)))
	if err == nil && digest != base {
		err = writeDelta(out.put, o.Base, result.Index)
	}
	if err != nil {
		return result, err
	}
	return result, out.Flush()
}

func (s *Sender) remember(key Key, known map[Hash]*Index) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.key, s.known = key, known
}

func (s *Sender) recall(key Key, digest Hash) *Index {
	s.mu.Lock()
	defer s.mu.Unlock()
	if key != s.key {
		return nil
	}
	return s.known[digest]
}

// readRequest returns what the replica has, and the digest of its index.
func (s *Sender) readRequest(in *frameReader, out *frameWriter) (o Options, base Hash, err error) {
	kind, m, err := in.get()
	if err != nil {
		return o, base, err
	}
	o.Key = Key(parseHash(m))
	base = parseHash(m)
	o.live = m.Number() != 0
	o.limit = int64(m.Number())
	if kind != frameRequest || m.Err != nil {
		return o, base, errInvalid
	}
	partial, err := readDelta(in, &Index{})
	if err != nil {
		return o, base, err
	}
	o.partial = partial.Entries
	o.Base = s.recall(o.Key, base)
	if o.Base != nil {
		return o, base, nil
	}
	if err := errors.Join(out.put(frameMiss, nil), out.Flush()); err != nil {
		return o, base, err
	}
	if o.Base, err = readDelta(in, &Index{}); err != nil {
		return o, base, err
	}
	return o, base, o.Base.validate() // the capture follows its paths
}

// senderError is the error of a Sender as a Replica gets it. It keeps the types that this package defines.
type senderError struct {
	text  string
	cause error
}

// Error implements error.
func (e *senderError) Error() string { return e.text }

// Unwrap returns the cause, if it is one of this package's errors.
func (e *senderError) Unwrap() error { return e.cause }

func encodeError(err error) []byte {
	pause, ok := errors.AsType[*PauseError](err)
	if !ok {
		pause = &PauseError{}
	}
	b := appendText(nil, err.Error())
	return appendNumbers(b, uint64(pause.Limit), bit(pause.Reflinks), bit(errors.Is(err, ErrTooLarge)))
}

func parseError(m *mirror.Reader) error {
	e := &senderError{text: m.Text()}
	if pause := (&PauseError{Limit: time.Duration(m.Number()), Reflinks: m.Number() != 0}); pause.Limit != 0 {
		e.cause = pause
	}
	if m.Number() != 0 {
		e.cause = ErrTooLarge
	}
	return fmt.Errorf("source node: %w", e)
}
