package bundle

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/opencontainers/go-digest"

	"warren.io/warren/runtime/host/images/deltas"
)

// Delta says that a file of a bundle is not a layer, but gives one.
type Delta struct {
	// File is the name of the delta in Index.Files.
	File string `json:"file"`
	// Base is the digest of the layer that the site needs for it, as sha256:...
	Base string `json:"base"`
	// Layer and Size are the digest and the size of the result.
	Layer string `json:"layer"`
	Size  int64  `json:"size"`
}

func (x *Index) checkDeltas() error {
	for _, d := range x.Deltas {
		isListed := strings.HasPrefix(d.File, Blobs) && slices.ContainsFunc(x.Files, func(f File) bool { return f.Name == d.File })
		if !isListed || digest.Digest(d.Base).Validate() != nil || digest.Digest(d.Layer).Validate() != nil || d.Size <= 0 {
			return fmt.Errorf("%w: its index has an invalid delta %q", ErrNotBundle, d.File)
		}
	}
	return nil
}

// UseDeltas replaces layers in Files by deltas, from layers that are both in the receipt and in the earlier archives,
// which must not be compressed. It reads the layers from the OCI layout in dir, and adds the deltas to it. It calls
// keepsWhole for what gets no delta.
func (x *Index) UseDeltas(ctx context.Context, dir string, r *Receipt, earlier []*io.SectionReader, keepsWhole func(what string, cause error)) error {
	bases := slices.DeleteFunc(deltas.Bases(earlier), func(b deltas.Blob) bool {
		return !slices.ContainsFunc(r.Images, func(i Image) bool { return slices.Contains(i.Layers, b.Digest.String()) })
	})
	if len(bases) == 0 {
		keepsWhole("each layer", errors.New("the receipt lists no layer of an earlier archive"))
		return nil
	}
	encoder, err := deltas.NewEncoder(dir)
	if err != nil {
		return err
	}
	defer encoder.Close()
	for i, f := range x.Files {
		if !strings.HasPrefix(f.Name, Blobs) || f.Size < deltas.MinLayer {
			continue
		}
		name := fmt.Sprintf("layer sha256:%.12s", f.SHA256)
		delta, err := encodeFile(ctx, encoder, dir, f, bases)
		if errors.Is(err, deltas.ErrCodec) || errors.Is(err, deltas.ErrNoSaving) {
			keepsWhole(name, err)
			continue
		}
		if err != nil {
			return fmt.Errorf("make a delta for %s: %w", name, err)
		}
		x.Files[i] = File{Name: Blobs + delta.Digest.Encoded(), Size: delta.Size, SHA256: delta.Digest.Encoded()}
		x.Deltas = append(x.Deltas, Delta{File: x.Files[i].Name, Base: delta.Header.Base.String(), Layer: delta.Header.Layer.String(), Size: f.Size})
		if err := os.Rename(delta.File, filepath.Join(dir, x.Files[i].Name)); err != nil {
			return err
		}
	}
	return nil
}

func encodeFile(ctx context.Context, e *deltas.Encoder, dir string, f File, bases []deltas.Blob) (deltas.Result, error) {
	data, err := os.Open(filepath.Join(dir, f.Name))
	if err != nil {
		return deltas.Result{}, err
	}
	defer data.Close()
	return e.Encode(ctx, deltas.Blob{Digest: digest.NewDigestFromEncoded(digest.SHA256, f.SHA256), Size: f.Size, Data: data}, bases)
}
