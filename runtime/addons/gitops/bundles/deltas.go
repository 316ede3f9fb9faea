package bundles

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"warren.io/warren/runtime/bundle"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/images/deltas"
)

const tryWithoutDeltas = "\ntry: a bundle without deltas, from warrenctl bundle create without --from"

// neededDeltas returns the deltas whose layers this node lacks, by the name of their file. It refuses the bundle if
// the node lacks a base, too.
func (x *operation) neededDeltas(ctx context.Context, h host.ContentStore) (map[string]bundle.Delta, error) {
	needed := map[string]bundle.Delta{}
	for _, d := range x.in.Deltas {
		missing, err := h.MissingContent(ctx, []string{d.Layer, d.Base})
		if err != nil {
			return nil, err
		}
		if !slices.Contains(missing, d.Layer) {
			continue
		}
		if slices.Contains(missing, d.Base) {
			return nil, fmt.Errorf("the bundle has a delta from layer %.19s, which the receipt named, and node %s does not have it any more"+
				tryWithoutDeltas, d.Base, x.Node)
		}
		needed[d.File] = d
	}
	return needed, nil
}

// applyDelta stores the layer of a delta, where the import finds it like one that the bundle omits.
func (x *operation) applyDelta(ctx context.Context, h host.ContentStore, d bundle.Delta, file io.Reader) error {
	err := h.ApplyDelta(ctx, file, d.Layer, d.Size)
	if !errors.Is(err, deltas.ErrInvalid) {
		return err
	}
	if _, damaged := io.Copy(io.Discard, file); damaged != nil { // the bundle is at fault, and says so at the end of the file
		return damaged
	}
	return fmt.Errorf("node %s cannot use the bundle: %w"+tryWithoutDeltas, x.Node, err)
}
