package repository

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"

	"warren.io/warren/runtime/addons/backups/target"
)

// A fence tells the writers of earlier epochs that their site has a successor. It lies among the roots, which each
// round lists anyway. It protects no packs, and is never removed.
const fenceSuffix = ".fence"

// maxFence is the most that is read of a fence, which anybody with the site's key may have written.
const maxFence = 4 << 10

func fenceName(epoch int64) string { return strconv.FormatInt(epoch, 10) + fenceSuffix }

// FencesAfter returns the epochs of the fences that a writer of an epoch has to look at, the earliest first.
func (inv Inventory) FencesAfter(epoch int64) (later []int64) {
	for name := range inv.view.roots {
		n, _ := strconv.ParseInt(strings.TrimSuffix(name, fenceSuffix), 10, 64) // the name is compared below
		if n > epoch && name == fenceName(n) {
			later = append(later, n)
		}
	}
	slices.Sort(later)
	return later
}

// HasFence reports whether the series has the fence of an epoch.
func (inv Inventory) HasFence(epoch int64) bool {
	_, ok := inv.view.roots[fenceName(epoch)]
	return ok
}

// PutFence stores the fence of an epoch.
func (s Series) PutFence(ctx context.Context, t target.Target, epoch int64, content []byte) error {
	return t.Put(ctx, s.Prefix()+rootsFolder+fenceName(epoch), content)
}

// ReadFence returns the content of a fence, or nil if there is none that can be read.
func (s Series) ReadFence(ctx context.Context, t target.Target, epoch int64) ([]byte, error) {
	content, err := t.Get(ctx, s.Prefix()+rootsFolder+fenceName(epoch), 0, maxFence)
	if errors.Is(err, target.ErrNotFound) || errors.Is(err, target.ErrArchived) {
		return nil, nil
	}
	return content, err
}
