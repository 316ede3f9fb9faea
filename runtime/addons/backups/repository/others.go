package repository

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"warren.io/warren/runtime/addons/backups/target"
)

// glanceAt is how many objects of other clusters OtherClusters lists. A target that a fleet shares has millions.
const glanceAt = 1000

var errSeenEnough = errors.New("the listing has shown enough")

// OtherClusters returns the IDs of some clusters but one that have backups on a target. It needs no key.
func OtherClusters(ctx context.Context, t target.Target, own string) ([]string, error) {
	hasManifest, seen := map[string]bool{}, 0
	err := t.List(ctx, topFolder, func(o target.Object) error {
		if s, ok := seriesOf(o.Name); ok && s.Cluster != own {
			seen++
			// Packs come first in a listing, so the manifests may be among the rest.
			hasManifest[s.Cluster] = hasManifest[s.Cluster] || strings.HasSuffix(o.Name, manifestSuffix) || seen == glanceAt
		}
		if seen == glanceAt {
			return errSeenEnough
		}
		return nil
	})
	if err != nil && !errors.Is(err, errSeenEnough) {
		return nil, err
	}
	maps.DeleteFunc(hasManifest, func(_ string, has bool) bool { return !has })
	return slices.Sorted(maps.Keys(hasManifest)), nil
}

// Namesakes returns when each other cluster last backed up a series of the same kind and name, by the target's clock.
func Namesakes(ctx context.Context, t target.Target, own Series) (map[string]time.Time, error) {
	newest := map[string]time.Time{}
	err := t.List(ctx, topFolder, func(o target.Object) error {
		s, ok := seriesOf(o.Name)
		isNamesake := ok && s != own && Series{Kind: own.Kind, Name: own.Name}.matches(s)
		if isNamesake && strings.HasSuffix(o.Name, manifestSuffix) {
			newest[s.Cluster] = later(newest[s.Cluster], o.Modified)
		}
		return nil
	})
	return newest, err
}
