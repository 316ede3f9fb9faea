package pool

import (
	"fmt"

	"warren.io/warren/apis/meta"
	"warren.io/warren/runtime/host/volumes/xfsimage"
)

const (
	// MinSize is the size of the smallest pool.
	MinSize = xfsimage.MinSize
	// Off in place of a size asks for volumes in a plain directory. A size of 0 leaves them where they are.
	Off meta.Bytes = -1
)

// ParseSize parses a size, "off" or "". It rounds down to whole MiB, since XFS cannot use every remainder.
func ParseSize(text string) (meta.Bytes, error) {
	switch text {
	case "":
		return 0, nil
	case "off":
		return Off, nil
	}
	size, err := meta.ParseBytes(text)
	if err != nil || size < MinSize {
		return 0, fmt.Errorf("write a size of at least %s, like 20Gi, or off", MinSize)
	}
	return size &^ (1<<20 - 1), nil
}

// Size returns the size of the image, or 0 if there is none.
func (p Pool) Size() meta.Bytes { return p.xfs().Size() }

// Grow calls xfsimage.Image.Grow for a pool that is available.
func (p Pool) Grow(size meta.Bytes) error {
	if !p.Available() {
		return nil
	}
	return p.xfs().Grow(size)
}
