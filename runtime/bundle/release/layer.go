package release

import (
	"archive/tar"
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/zstd"
	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"
)

// programFile is the name of the program, in its layer and in its directory.
const programFile = "warren"

// maxWindow limits the memory that a layer can make a node use.
const maxWindow = 32 << 20

// Layer is a compressed tar archive with a program.
type Layer struct {
	Data      []byte
	MediaType string
	DiffID    digest.Digest // of the archive before compression
}

// packLayer uses gzip, since a zstd layer can have no delta. The bytes of this library do not depend on the Go release.
func packLayer(program []byte, level zstd.EncoderLevel) (Layer, error) {
	gzipLevel := gzip.BestCompression
	if level == zstd.SpeedFastest {
		gzipLevel = gzip.BestSpeed
	}
	var data bytes.Buffer
	compressor, err := gzip.NewWriterLevel(&data, gzipLevel)
	if err != nil {
		return Layer{}, err
	}
	sum := digest.Canonical.Digester()
	archive := tar.NewWriter(io.MultiWriter(compressor, sum.Hash()))
	err = errors.Join(writeEntry(archive, programFile, 0o755, program), archive.Close(), compressor.Close())
	return Layer{Data: data.Bytes(), MediaType: ocispec.MediaTypeImageLayerGzip, DiffID: sum.Digest()}, err
}

func writeEntry(to *tar.Writer, name string, mode int64, data []byte) error {
	err := to.WriteHeader(&tar.Header{Name: name, Mode: mode, Size: int64(len(data))})
	if err == nil {
		_, err = to.Write(data)
	}
	return err
}

// unpack copies the program out of its layer. No signature covers the layer, so its names and modes are ignored.
func (s Statement) unpack(to io.Writer, layer io.Reader) error {
	plain, err := decompress(layer)
	if err != nil {
		return damaged(err)
	}
	defer plain.Close()
	archive := tar.NewReader(io.LimitReader(plain, s.Size+maxDocument))
	if _, err := archive.Next(); err != nil {
		return damaged(err)
	}
	return s.copyProgram(to, archive)
}

// checkLayer returns an error unless a layer has the program.
func (s Statement) checkLayer(layer io.Reader) error {
	return damaged(s.unpack(io.Discard, layer))
}

func damaged(err error) error {
	if err == nil || errors.Is(err, ErrDamaged) {
		return err
	}
	return fmt.Errorf("%w: %w", ErrDamaged, err)
}

// decompress takes all forms of a layer, since tools that copy images may change the compression.
func decompress(layer io.Reader) (io.ReadCloser, error) {
	buffered := bufio.NewReader(layer)
	magic, _ := buffered.Peek(2) // an error comes again with the first read
	switch string(magic) {
	case "\x1f\x8b":
		return gzip.NewReader(buffered)
	case "\x28\xb5":
		decoder, err := zstd.NewReader(buffered, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxMemory(maxWindow))
		if err != nil {
			return nil, err
		}
		return decoder.IOReadCloser(), nil
	}
	return io.NopCloser(buffered), nil
}
