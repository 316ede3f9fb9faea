package upload

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"sync"

	"github.com/klauspost/compress/zstd"
	godigest "github.com/opencontainers/go-digest"
)

// A large archive is cut where its content says, so that an edit changes only the parts that it touches. Each part is
// compressed with zstd, and encrypted with AES-GCM. Its key is the SHA-256 of the compressed bytes: the same files give
// the same parts on any machine, and no key encrypts anything else. The Secret has the digest and the key of each part.

// A part has half a megabyte on average.
const (
	minPart = 256 << 10
	maxPart = 2 << 20
	cutBits = 18
)

// part is a piece of an archive.
type part struct {
	sum, key    digest
	plain, size int // its length before and after sealing
}

func (p part) digest() godigest.Digest { return godigest.NewDigestFromBytes(godigest.SHA256, p.sum[:]) }

// gear has a random number for each byte. It is the same for all time, or all parts would change.
var gear = sync.OnceValue(func() (table *[256]uint64) {
	table = new([256]uint64)
	for i := range table {
		sum := sha256.Sum256([]byte{byte(i)})
		table[i] = binary.BigEndian.Uint64(sum[:])
	}
	return table
})

// cutAt returns the length of the first part of some data, which is the end of the archive or has maxPart bytes.
func cutAt(data []byte) int {
	table, hash := gear(), uint64(0)
	for i := minPart; i < len(data); i++ {
		if hash = hash<<1 + table[data[i]]; hash>>(64-cutBits) == 0 {
			return i + 1
		}
	}
	return len(data)
}

// eachPiece cuts an archive. A piece is valid only during its visit.
func eachPiece(archive io.Reader, visit func(piece []byte) error) error {
	buffer, have := make([]byte, maxPart), 0
	for {
		n, err := io.ReadFull(archive, buffer[have:])
		if err != nil && !errors.Is(err, io.EOF) && !errors.Is(err, io.ErrUnexpectedEOF) {
			return err
		}
		if have += n; have == 0 {
			return nil
		}
		length := cutAt(buffer[:have])
		if err := visit(buffer[:length]); err != nil {
			return err
		}
		have = copy(buffer, buffer[length:have])
	}
}

// The options are valid.
var (
	encoder = sync.OnceValue(func() *zstd.Encoder {
		e, _ := zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderConcurrency(1))
		return e
	})
	decoder = sync.OnceValue(func() *zstd.Decoder {
		d, _ := zstd.NewReader(nil, zstd.WithDecoderMaxMemory(2*maxPart), zstd.WithDecoderConcurrency(1), zstd.WithDecoderLowmem(true))
		return d
	})
)

// cipherOf returns the cipher for a key, and the nonce of its only message.
func cipherOf(key digest) (_ cipher.AEAD, nonce []byte) {
	block, _ := aes.NewCipher(key[:]) // the length is valid
	gcm, _ := cipher.NewGCM(block)
	return gcm, make([]byte, gcm.NonceSize())
}

func seal(piece []byte) (part, []byte) {
	compressed := encoder().EncodeAll(piece, nil)
	p := part{key: sha256.Sum256(compressed), plain: len(piece)}
	gcm, nonce := cipherOf(p.key)
	sealed := gcm.Seal(compressed[:0], nonce, compressed, nil)
	p.sum, p.size = sha256.Sum256(sealed), len(sealed)
	return p, sealed
}

func (p part) open(sealed []byte) ([]byte, error) {
	gcm, nonce := cipherOf(p.key)
	compressed, err := gcm.Open(sealed[:0], nonce, sealed, nil)
	if err != nil {
		return nil, err
	}
	return decoder().DecodeAll(compressed, nil)
}

// errPartMissing is no fault of the archive.
var errPartMissing = errors.New("cannot read a part of the upload")

// recordSize is that of a part in the Secret.
const recordSize = 2 * sha256.Size

// MaxSealedPart is more than any part has.
const MaxSealedPart = 2 * maxPart

// FromParts returns the archive whose keys are in the value of a Secret. fetch returns the blob with a digest.
func FromParts(value []byte, fetch func(godigest.Digest) ([]byte, error)) Archive {
	return Archive{version: sha256.Sum256(value), limits: Large, open: func() (io.Reader, error) {
		if len(value)%recordSize != 0 {
			return nil, errors.New("the Secret does not have the keys of parts")
		}
		return &partReader{records: value, fetch: fetch}, nil
	}}
}

// partReader has one part in memory at a time.
type partReader struct {
	records []byte // of the parts that are still to come
	fetch   func(godigest.Digest) ([]byte, error)
	piece   bytes.Reader
}

func (r *partReader) Read(to []byte) (int, error) {
	for r.piece.Len() == 0 && len(r.records) > 0 {
		p := part{sum: digest(r.records), key: digest(r.records[sha256.Size:])}
		data, err := r.fetch(p.digest())
		if err == nil {
			data, err = p.open(data)
		}
		if err != nil {
			return 0, fmt.Errorf("%w: %.19s: %w", errPartMissing, p.digest(), err)
		}
		r.records = r.records[recordSize:]
		r.piece.Reset(data)
	}
	return r.piece.Read(to)
}
