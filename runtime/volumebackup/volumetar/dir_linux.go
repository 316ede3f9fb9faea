package volumetar

import (
	"context"
	"io"

	"warren.io/warren/runtime/volumebackup"
)

func writeDir(ctx context.Context, w io.Writer, src volumebackup.Source) (volumebackup.Totals, error) {
	return src.Write(ctx, w)
}
