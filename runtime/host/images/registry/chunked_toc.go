package registry

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"

	"github.com/klauspost/compress/zstd"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"
)

// This file fetches layers of the form zstd:chunked in part. Such a layer has each file in compressed frames of its own and lists them in a table
// of contents at its end. What a layer that is here has, too, need not be sent again.

const positionAnnotation = "io.github.containers.zstd-chunked.manifest-position"

const (
	// maxTail is how long the end of a layer may be, from the table of contents on. It is kept in memory.
	maxTail = 16 << 20
	// maxTOC is how long the uncompressed table may be: that of some 100,000 files.
	maxTOC = 32 << 20
	// frameHeader is the length of what precedes the table.
	frameHeader = 8
)

// tocPosition is where a layer has its table of contents.
type tocPosition struct{ offset, length, plain int64 }

// end returns where the files end.
func (p tocPosition) end() int64 { return p.offset - frameHeader }

// tail returns where the part begins that is received first: the table of contents, what follows it, and the padding of the archive, which no table
// describes.
func (p tocPosition) tail() int64 { return max(0, p.end()-512) }

// positionOf returns where a layer has its table of contents. ok is false if it has none that can be used.
func positionOf(d ocispec.Descriptor) (p tocPosition, ok bool) {
	var format int
	_, err := fmt.Sscanf(d.Annotations[positionAnnotation], "%d:%d:%d:%d", &p.offset, &p.length, &p.plain, &format)
	ok = err == nil && format == 1 && p.offset > frameHeader && p.length > 0 && p.plain > 0 && p.plain <= maxTOC && p.offset < d.Size &&
		p.length <= d.Size-p.offset && d.Size-p.tail() <= maxTail
	return p, ok
}

// isChunked reports whether a layer can be fetched in part.
func isChunked(d ocispec.Descriptor) bool {
	_, ok := positionOf(d)
	return ok && len(d.URLs) == 0
}

// chunkKey stands for the uncompressed content of a piece. The zero key is for what is in no other layer.
type chunkKey [16]byte

// chunkPiece is a run of frames in a layer: a file, a part of a file, or what is between two files.
type chunkPiece struct {
	chunkKey
	length int64
	file   bool
}

// tocEntry is what the table says of a file, or of a further part of the last one.
type tocEntry struct {
	tocMetadata
	Digest, ChunkDigest string
	Offset, EndOffset   int64
}

// tocMetadata is what the archive has before the content of a file.
type tocMetadata struct {
	Type, Name, LinkName            string
	Mode, Size, UID, GID            int64
	ModTime, AccessTime, ChangeTime json.RawMessage
	DevMajor, DevMinor              int64
	Xattrs                          map[string]string
}

var errMalformed = errors.New("malformed table of contents")

// readTOC returns the pieces of which a layer consists up to its table of contents, without gaps.
func readTOC(table []byte, at tocPosition) ([]chunkPiece, error) {
	plain, err := zstd.NewReader(bytes.NewReader(table), zstd.WithDecoderConcurrency(1), zstd.WithDecoderLowmem(true), zstd.WithDecoderMaxMemory(maxTOC))
	if err != nil {
		return nil, err
	}
	defer plain.Close()
	d := json.NewDecoder(io.LimitReader(plain, at.plain))
	for name := json.Token(nil); name != "entries"; {
		if name, err = d.Token(); err != nil {
			return nil, err
		}
	}
	if open, err := d.Token(); err != nil || open != json.Delim('[') {
		return nil, errors.Join(errMalformed, err)
	}
	var c cutter
	for d.More() {
		var e tocEntry
		if err := d.Decode(&e); err != nil {
			return nil, err
		}
		if err := c.add(&e); err != nil {
			return nil, err
		}
	}
	if _, err := d.Token(); err != nil {
		return nil, err
	}
	return c.finish(at.end())
}

// cutter cuts a layer into pieces.
type cutter struct {
	pieces  []chunkPiece
	at      int64 // where the last piece ends
	headers bytes.Buffer
	// part is the file, or the part of one, that begins at the position. Where it ends, the next entry says.
	part    string
	fileEnd int64
}

func (c *cutter) add(e *tocEntry) error {
	if e.Type == "chunk" {
		if c.part == "" || e.ChunkDigest == "" {
			return errMalformed
		}
		err := c.cut(e.Offset, []byte(c.part), true)
		c.part = e.ChunkDigest
		return err
	}
	if err := c.endFile(); err != nil {
		return err
	}
	if err := json.NewEncoder(&c.headers).Encode(e.tocMetadata); err != nil {
		return err
	}
	if e.Type != "reg" || e.Offset == 0 {
		return nil
	}
	if e.Digest == "" {
		return errMalformed
	}
	if err := c.cut(e.Offset, c.headers.Bytes(), false); err != nil {
		return err
	}
	c.headers.Reset()
	c.headers.Write(binary.AppendVarint(nil, e.Size%512)) // the next frame begins with the padding
	if c.part, c.fileEnd = e.ChunkDigest, e.EndOffset; c.part == "" {
		c.part = e.Digest
	}
	return nil
}

func (c *cutter) endFile() error {
	if c.part == "" {
		return nil
	}
	part := c.part
	c.part = ""
	return c.cut(c.fileEnd, []byte(part), true)
}

func (c *cutter) finish(end int64) ([]chunkPiece, error) {
	if err := c.endFile(); err != nil {
		return nil, err
	}
	err := c.cut(end, nil, false)
	return c.pieces, err
}

// cut ends a piece.
func (c *cutter) cut(end int64, content []byte, file bool) error {
	if end < c.at {
		return errMalformed
	}
	if end > c.at {
		p := chunkPiece{length: end - c.at, file: file}
		if content != nil {
			sum := sha256.Sum256(content)
			p.chunkKey = chunkKey(sum[:16])
		}
		c.pieces = append(c.pieces, p)
	}
	c.at = end
	return nil
}
