// Package encryption encrypts streams and blocks with a passphrase, secrets with a data key, and deliveries for one node.
//
// A sealed stream is complete and unchanged, or it does not open: data that was modified, cut off, reordered or extended is refused, and
// nothing is returned before it is authenticated, chunk by chunk. The stream is a header and chunks. The header has 60 bytes: the magic,
// the rounds of PBKDF2-HMAC-SHA256 as 4 bytes in network order, a random salt of 24 bytes, and a check that tells a wrong passphrase from
// damage. The key for AES-256-GCM comes from passphrase and salt, so it is used for this stream only. Each chunk holds 64 KiB, the last one
// 0 to 64 KiB. Its nonce is its number and whether it is the last (the STREAM construction of Hoang, Reyhanitabar, Rogaway and Vizár,
// 2015). The header is authenticated with each chunk.
package encryption

import (
	"bufio"
	"crypto/aes"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"io"

	"warren.io/warren/runtime/internal/osfile"
)

// Errors of opening a stream. Use errors.Is.
var (
	ErrNotSealed       = errors.New("was not encrypted by warren")
	ErrWrongPassphrase = errors.New("the passphrase is wrong, or the first bytes are damaged")
	ErrDamaged         = errors.New("is damaged: its content has changed since it was written")
	ErrTruncated       = errors.New("is truncated: its end is missing")
)

const (
	magic     = "WARREN-SEALED-1\n"
	saltSize  = 24
	checkSize = 16
	headSize  = len(magic) + 4 + saltSize + checkSize
	chunkSize = 64 << 10
	tagSize   = 16
	// The rounds of new streams, and the maximum that is accepted: fewer were never used, more would keep the reader busy for ever.
	rounds, maxRounds = 600_000, 10_000_000
)

// keyFunc derives a key of 32 bytes.
type keyFunc func(salt []byte, rounds int) ([]byte, error)

func passphraseKey(passphrase string) keyFunc {
	return func(salt []byte, rounds int) ([]byte, error) { return PassphraseKey(passphrase, salt, rounds) }
}

// stream is what writer and reader have in common.
type stream struct {
	head   []byte
	aead   cipher.AEAD
	number uint64
}

// newStream derives the keys for a header, and returns the check that belongs into it.
func newStream(head []byte, derive keyFunc) (*stream, []byte, error) {
	salt := head[len(magic)+4 : len(magic)+4+saltSize]
	master, err := derive(salt, int(binary.BigEndian.Uint32(head[len(magic):])))
	if err != nil {
		return nil, nil, err
	}
	key, err := hkdf.Key(sha256.New, master, nil, "warren seal: chunks", 32)
	if err != nil {
		return nil, nil, err
	}
	check, err := hkdf.Key(sha256.New, master, nil, "warren seal: check", checkSize)
	if err != nil {
		return nil, nil, err
	}
	block, err := aes.NewCipher(key)
	if err != nil {
		return nil, nil, err
	}
	aead, err := cipher.NewGCM(block)
	return &stream{head: head, aead: aead}, check, err
}

func (s *stream) nonce(last bool) []byte {
	n := make([]byte, 12)
	binary.BigEndian.PutUint64(n[3:11], s.number)
	if last {
		n[11] = 1
	}
	return n
}

// writer seals a stream.
type writer struct {
	*stream
	to  io.Writer
	buf []byte
	err error
}

// NewWriter returns a writer that seals into w. The stream is complete only after Close, which does not close w.
func NewWriter(w io.Writer, passphrase string) (io.WriteCloser, error) {
	return newWriter(w, rounds, passphraseKey(passphrase))
}

func newWriter(w io.Writer, rounds uint32, derive keyFunc) (io.WriteCloser, error) {
	head := binary.BigEndian.AppendUint32([]byte(magic), rounds)
	salt := make([]byte, saltSize)
	rand.Read(salt) // never fails
	head = append(head, salt...)
	s, check, err := newStream(append(head, make([]byte, checkSize)...), derive)
	if err != nil {
		return nil, fmt.Errorf("seal: %w", err)
	}
	copy(s.head[headSize-checkSize:], check)
	_, err = w.Write(s.head)
	return &writer{stream: s, to: w, buf: make([]byte, 0, chunkSize+tagSize)}, err
}

// Write implements io.Writer.
func (w *writer) Write(p []byte) (n int, err error) {
	for len(p) > 0 && w.err == nil {
		if len(w.buf) == chunkSize { // more follows, so this is not the last chunk
			w.flush(false)
		}
		k := min(len(p), chunkSize-len(w.buf))
		w.buf = append(w.buf, p[:k]...)
		n, p = n+k, p[k:]
	}
	return n, w.err
}

func (w *writer) flush(last bool) {
	if w.err != nil {
		return
	}
	_, w.err = w.to.Write(w.aead.Seal(w.buf[:0], w.nonce(last), w.buf, w.head))
	w.buf, w.number = w.buf[:0], w.number+1
}

// Close implements io.Closer.
func (w *writer) Close() error {
	w.flush(true)
	err := w.err
	if err == nil {
		w.err = errors.New("sealed stream is closed")
	}
	return err
}

// reader opens a sealed stream.
type reader struct {
	*stream
	from *bufio.Reader
	buf  []byte // a sealed chunk, then the same opened in place
	left []byte
	err  error
}

// NewReader returns a reader of a sealed stream, opened with the first passphrase that fits. It fails at once with ErrNotSealed or
// ErrWrongPassphrase. Reads fail with ErrDamaged or ErrTruncated if the stream is not what was written; io.EOF means that all of it was
// read.
func NewReader(r io.Reader, passphrases ...string) (io.Reader, error) {
	var keys []keyFunc
	for _, p := range passphrases {
		keys = append(keys, passphraseKey(p))
	}
	return newReader(r, rounds, keys...)
}

func newReader(r io.Reader, minRounds uint32, keys ...keyFunc) (io.Reader, error) {
	from := bufio.NewReaderSize(r, chunkSize)
	head := make([]byte, headSize)
	n, err := io.ReadFull(from, head)
	switch {
	case n < len(magic) || string(head[:len(magic)]) != magic:
		return nil, errors.Join(ErrNotSealed, osfile.IgnoreEOF(err))
	case err != nil:
		return nil, errors.Join(ErrTruncated, osfile.IgnoreEOF(err))
	}
	if rounds := binary.BigEndian.Uint32(head[len(magic):]); rounds < minRounds || rounds > maxRounds {
		return nil, fmt.Errorf("%w: %d rounds", ErrDamaged, rounds)
	}
	for _, derive := range keys {
		s, check, err := newStream(head, derive)
		if err != nil {
			return nil, fmt.Errorf("open sealed stream: %w", err)
		}
		if hmac.Equal(check, head[headSize-checkSize:]) {
			return &reader{stream: s, from: from, buf: make([]byte, chunkSize+tagSize)}, nil
		}
	}
	return nil, ErrWrongPassphrase
}

// Read implements io.Reader.
func (r *reader) Read(p []byte) (int, error) {
	for len(r.left) == 0 && r.err == nil {
		r.next()
	}
	if len(r.left) == 0 {
		return 0, r.err
	}
	n := copy(p, r.left)
	r.left = r.left[n:]
	return n, nil
}

// next opens a chunk. The last one must have been sealed as the last.
func (r *reader) next() {
	n, err := io.ReadFull(r.from, r.buf)
	if err = osfile.IgnoreEOF(err); err != nil {
		r.err = err
		return
	}
	_, err = r.from.Peek(1)
	if last := errors.Is(err, io.EOF); !last {
		if r.err = err; err == nil {
			r.open(n, false, ErrDamaged)
		}
		return
	}
	if n < tagSize {
		r.err = ErrTruncated
		return
	}
	whole := append([]byte(nil), r.buf[:n]...) // a failed Open wipes it
	r.open(n, true, ErrDamaged)
	switch {
	case r.err == nil:
		r.err = io.EOF
	case r.opens(whole):
		r.err = ErrTruncated
	}
}

func (r *reader) open(n int, last bool, otherwise error) {
	plain, err := r.aead.Open(r.buf[:0], r.nonce(last), r.buf[:n], r.head)
	if err != nil {
		r.err = otherwise
		return
	}
	r.left, r.number = plain, r.number+1
}

// opens reports whether a chunk was sealed as one with others after it.
func (r *reader) opens(chunk []byte) bool {
	_, err := r.aead.Open(nil, r.nonce(false), chunk, r.head)
	return err == nil
}
