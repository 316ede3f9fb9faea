package sops

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	"io"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/manifest"
)

// maxArchive is more than a task can mount.
const maxArchive = 64 << 20

// findInArchive looks into the archive that is made of a mounted directory.
func (d *Decrypter) findInArchive(data []byte) (hidden, bool) { return d.find(uncompress(data)) }

// uncompress returns "" for what is no archive.
func uncompress(data []byte) string {
	if !bytes.HasPrefix(data, []byte{0x1f, 0x8b}) {
		return ""
	}
	r, err := gzip.NewReader(bytes.NewReader(data))
	if err != nil {
		return ""
	}
	content, _ := io.ReadAll(io.LimitReader(r, maxArchive)) // a damaged one is not of our making
	return string(content)
}

// expandArchive returns an archive in which findInArchive has found a token, with the plain text of its files.
func (d *Decrypter) expandArchive(data []byte) ([]byte, error) {
	unpacked, err := gzip.NewReader(bytes.NewReader(data))
	if err != nil {
		return nil, err
	}
	var out bytes.Buffer
	packed := gzip.NewWriter(&out)
	r, w := tar.NewReader(io.LimitReader(unpacked, maxArchive)), tar.NewWriter(packed)
	for {
		h, err := r.Next()
		if errors.Is(err, io.EOF) {
			break
		} else if err != nil {
			return nil, err
		}
		content, err := io.ReadAll(r)
		if err != nil {
			return nil, err
		}
		if plain, ok := d.files[string(content)]; ok {
			content, h.Size = plain.literal, int64(len(plain.literal))
		}
		if err := w.WriteHeader(h); err != nil {
			return nil, err
		}
		if _, err := w.Write(content); err != nil {
			return nil, err
		}
	}
	err = errors.Join(w.Close(), packed.Close())
	return out.Bytes(), err
}

// checkSeeds refuses an encrypted file among those that fill a volume: it would lie on the disk of a node in the clear.
func (d *Decrypter) checkSeeds(docs []manifest.Document) error {
	encrypted := map[string]hidden{}
	for _, doc := range docs {
		if s, ok := doc.Object.(*v1.Secret); ok {
			for key, data := range s.Spec.Data.Values {
				if h, found := d.findInArchive(data); found {
					encrypted[s.Metadata.Name+"/"+key] = h
				}
			}
		}
	}
	for _, doc := range docs {
		if t := v1.TemplateOf(doc.Object); t != nil {
			for _, m := range t.Mounts {
				if h, found := encrypted[m.Seed.Secret+"/"+m.Seed.Key]; found {
					return fmt.Errorf("%s: %s: the volume at %s would store the encrypted %s in the clear; "+
						"mount it read-only, from a directory that has no volume", place(doc), doc.Object.Key(),
						m.Path, h.origin)
				}
			}
		}
	}
	return nil
}
