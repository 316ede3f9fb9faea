package repository

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"warren.io/warren/runtime/internal/backup/target/targettest"
	"warren.io/warren/runtime/internal/volume/blocks"
)

func TestCatalogCountsTowardsMemoryLimit(t *testing.T) {
	m, n, tree := new(targettest.Memory), newNode(t, 1, 8), blocks.Tree{Dir: t.TempDir()}
	check(os.WriteFile(filepath.Join(tree.Dir, "db"), n.data, 0o600))
	_, err := n.Backup(t.Context(), m, n.about, func(ctx context.Context, o blocks.Options) (blocks.Result, error) {
		o.Overhead <<= 40 // in place of a huge volume
		return tree.Capture(ctx, o)
	})
	if !errors.Is(err, blocks.ErrTooLarge) || m.Size() > 0 {
		t.Fatalf("err = %v after %d bytes, want ErrTooLarge before any", err, m.Size())
	}
}
