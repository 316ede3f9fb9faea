package registrytest

import (
	"archive/tar"
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"io"

	"github.com/klauspost/compress/zstd"
)

// Chunked compresses the archive of a layer in the form zstd:chunked, as podman, buildah and skopeo do, apart from where it divides large files. It
// returns the annotations of the layer, too.
func Chunked(archive []byte) (layer []byte, annotations map[string]string, err error) {
	z, err := zstd.NewWriter(nil, zstd.WithEncoderConcurrency(1))
	if err != nil {
		return nil, nil, err
	}
	w := &chunkWriter{source: bytes.NewReader(archive), zstd: z}
	r := tar.NewReader(w.source)
	for {
		h, err := r.Next()
		if err == io.EOF { //nolint:errorlint // the package says so
			break
		}
		if err == nil {
			err = w.file(archive, h)
		}
		if err != nil {
			return nil, nil, err
		}
	}
	if err := w.frame(archive[w.done:]); err != nil {
		return nil, nil, err
	}
	table, err := json.Marshal(map[string]any{"version": 1, "entries": w.entries})
	if err != nil {
		return nil, nil, err
	}
	at := w.out.Len() + 8
	packed := chunkWriter{zstd: z}
	if err := packed.frame(table); err != nil {
		return nil, nil, err
	}
	w.skippable(packed.out.Bytes())
	position := fmt.Sprintf("%d:%d:%d:1", at, packed.out.Len(), len(table))
	w.skippable(append(make([]byte, 56), "GNUlInUx"...))
	return w.out.Bytes(), map[string]string{"io.github.containers.zstd-chunked.manifest-position": position}, nil
}

const chunkSize = 64 << 10

type chunkWriter struct {
	source  *bytes.Reader
	zstd    *zstd.Encoder
	done    int // bytes of the archive that are written
	out     bytes.Buffer
	entries []map[string]any
}

func (w *chunkWriter) file(archive []byte, h *tar.Header) error {
	types := map[byte]string{tar.TypeReg: "reg", tar.TypeDir: "dir", tar.TypeSymlink: "symlink", tar.TypeLink: "hardlink"}
	e := map[string]any{"type": types[h.Typeflag], "name": h.Name, "linkName": h.Linkname, "mode": h.Mode, "size": h.Size, "uid": h.Uid, "gid": h.Gid, "modtime": h.ModTime}
	w.entries = append(w.entries, e)
	if h.Size == 0 {
		return nil
	}
	begin := len(archive) - w.source.Len() // the reader has read the header only
	if err := w.frame(archive[w.done:begin]); err != nil {
		return err
	}
	content := archive[begin : begin+int(h.Size)]
	w.done = begin + len(content)
	e["digest"] = sum(content)
	for at := 0; at < len(content); at += chunkSize {
		part := content[at:min(at+chunkSize, len(content))]
		entry := e
		if at > 0 {
			entry = map[string]any{"type": "chunk", "name": h.Name, "chunkOffset": at}
			w.entries = append(w.entries, entry)
		}
		entry["offset"] = w.out.Len()
		if len(content) > chunkSize {
			entry["chunkSize"], entry["chunkDigest"] = len(part), sum(part)
		}
		if err := w.frame(part); err != nil {
			return err
		}
	}
	e["endOffset"] = w.out.Len()
	return nil
}

func sum(data []byte) string {
	s := sha256.Sum256(data)
	return "sha256:" + hex.EncodeToString(s[:])
}

func (w *chunkWriter) frame(data []byte) error {
	w.zstd.Reset(&w.out)
	if _, err := w.zstd.Write(data); err != nil {
		return err
	}
	return w.zstd.Close()
}

func (w *chunkWriter) skippable(data []byte) {
	w.out.Write(binary.LittleEndian.AppendUint32([]byte("\x50\x2a\x4d\x18"), uint32(len(data))))
	w.out.Write(data)
}
