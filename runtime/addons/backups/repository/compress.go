package repository

import (
	"bytes"
	"errors"
	"runtime"
	"sync"

	"github.com/klauspost/compress/zstd"

	"warren.io/warren/runtime/addons/backups/target"
)

// The first byte of compressed data.
const (
	methodNone = 0
	methodZstd = 1
)

var errFormat = errors.New("has a format that this version of warren cannot read")

// workers is how many cores compress or decompress. More would cost memory, and wait for the target.
func workers() int { return min(runtime.GOMAXPROCS(0), 4) }

var (
	encoder = sync.OnceValue(func() *zstd.Encoder {
		z, _ := zstd.NewWriter(nil, // fails for invalid options only
			zstd.WithEncoderConcurrency(workers()), zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderCRC(false),
			zstd.WithWindowSize(128<<10), zstd.WithLowerEncoderMem(true), zstd.WithAllLitEntropyCompression(true))
		return z
	})
	blockDecoder    = newDecoder(workers(), 1<<20)
	documentDecoder = newDecoder(1, target.MaxSize)
)

func newDecoder(concurrency int, limit uint64) func() *zstd.Decoder {
	return sync.OnceValue(func() *zstd.Decoder {
		z, _ := zstd.NewReader(nil, // fails for invalid options only
			zstd.WithDecoderConcurrency(concurrency), zstd.WithDecoderMaxMemory(limit))
		return z
	})
}

// compress appends data to dst, in at most one byte more than it has.
func compress(dst, plain []byte) []byte {
	out := encoder().EncodeAll(plain, append(dst, methodZstd))
	if len(out)-len(dst) <= len(plain) {
		return out
	}
	return append(append(out[:len(dst)], methodNone), plain...)
}

// decompress returns the original data, in buf or as a part of packed.
func decompress(z *zstd.Decoder, buf, packed []byte) ([]byte, error) {
	if plain, ok := bytes.CutPrefix(packed, []byte{methodNone}); ok {
		return plain, nil
	}
	if frame, ok := bytes.CutPrefix(packed, []byte{methodZstd}); ok {
		return z.DecodeAll(frame, buf[:0])
	}
	return nil, errFormat
}
