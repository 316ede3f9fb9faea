package containerd

import (
	"context"
	"errors"
	"syscall"
	"time"

	"warren.io/warren/runtime/host/containerd/images"
	"warren.io/warren/runtime/host/containerd/registry"
	"warren.io/warren/runtime/internal/delay"
	"warren.io/warren/runtime/internal/upgrade/release"
)

var _ release.Images = (*Host)(nil)

// releaseResumes is how often a download is resumed before its error is reported. A lasting fault may let each try
// receive something.
const releaseResumes = 5

// FetchRelease implements release.Images. As for a task, a closed pull window or a broken connection is no failure.
func (h *Host) FetchRelease(ctx context.Context, image string) (string, error) {
	for resumes := 0; ; {
		digest, err := h.PullRelease(ctx, image)
		if err == nil || ctx.Err() != nil {
			return digest, err
		}
		closed, isClosed := errors.AsType[registry.ClosedError](err)
		wasInterrupted := errors.As(err, new(images.PartialPullError)) && !errors.Is(err, syscall.ENOSPC)
		wait := time.Second
		switch {
		case isClosed:
			wait = closed.Wait()
		case wasInterrupted && resumes < releaseResumes:
			resumes++
		default: // the text goes into the status of the node, which must not change with each try
			return "", errors.New(localPort.ReplaceAllString(err.Error(), "->"))
		}
		if !delay.Sleep(ctx, wait) {
			return "", ctx.Err()
		}
	}
}
