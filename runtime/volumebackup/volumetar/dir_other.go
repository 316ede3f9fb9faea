//go:build !linux

package volumetar

import (
	"context"
	"io"

	"warren.io/warren/runtime/volumebackup"
)

func writeDir(ctx context.Context, w io.Writer, src volumebackup.Source) (volumebackup.Totals, error) {
	return writeDirPortably(ctx, w, src)
}
