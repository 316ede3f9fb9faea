package admission

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/policy"
	"warren.io/warren/runtime/store"
)

// CheckReleases denies an object with fields that a manager does not know, or would not know after going back from an
// unconfirmed upgrade. node is the manager that asks.
func CheckReleases(ctx context.Context, s store.Store, node string, o meta.Object) error {
	return CheckAllReleases(ctx, s, node, []meta.Object{o})
}

// CheckAllReleases is CheckReleases for several objects. It reads the nodes once.
func CheckAllReleases(ctx context.Context, s store.Store, node string, objects []meta.Object) error {
	readManagers := sync.OnceValues(func() ([]*v1.Node, error) { return limitingManagers(ctx, s, node) })
	for _, o := range objects {
		if len(v1.UnsupportedFields(o, meta.LastRelease)) == 0 {
			continue
		}
		managers, err := readManagers()
		if err != nil {
			return fmt.Errorf("%s: %w", o.Key(), err)
		}
		if err := checkManagers(ctx, s, managers, o); err != nil {
			return err
		}
	}
	return nil
}

// checkManagers prefers to name a manager that has yet to be upgraded, since no upgrade can be confirmed before that.
func checkManagers(ctx context.Context, s store.Store, managers []*v1.Node, o meta.Object) error {
	var unconfirmed error
	for _, n := range managers {
		added := addedFields(ctx, s, o, v1.EffectiveRelease(n))
		if len(added) == 0 {
			continue
		}
		cause := v1.ExplainUnsupported(n, strings.Join(added, ", "))
		err := fmt.Errorf("%s: %w: manager %s %s", o.Key(), store.ErrForbidden, n.Metadata.Name, cause)
		if !v1.AwaitsConfirmation(n) {
			return fmt.Errorf("%w; upgrade all managers first: warrenctl help upgrade", err)
		}
		unconfirmed = cmp.Or(unconfirmed, err)
	}
	return unconfirmed
}

// addedFields returns the fields of an object that a release does not know. It leaves out those that are stored
// already, which must not keep users from other changes.
func addedFields(ctx context.Context, s store.Store, o meta.Object, release string) []string {
	unknown := v1.UnsupportedFields(o, release)
	if len(unknown) == 0 {
		return nil
	}
	old, err := s.Get(ctx, o.Key())
	if err != nil {
		return unknown
	}
	had := v1.UnsupportedFields(old, release)
	return slices.DeleteFunc(unknown, func(path string) bool { return slices.Contains(had, path) })
}

// reportTimeout is how long a manager that has just joined may take to report its release.
const reportTimeout = 20 * time.Second

// limitingManagers returns the managers whose releases limit what node may store, once each has reported its release.
func limitingManagers(ctx context.Context, s store.Store, node string) ([]*v1.Node, error) {
	ctx, cancel := context.WithTimeout(ctx, reportTimeout)
	defer cancel()
	var changes <-chan store.Batch
	for {
		all, rev, err := store.ListOf[*v1.Node](ctx, s, v1.NodeKind.Name)
		if err != nil {
			return nil, err
		}
		var managers []*v1.Node
		silent := ""
		for _, n := range all {
			// The last report of this node names the release to which it may go back, unless that is too old.
			counts := n.Metadata.Name != node || !policy.IsTooOld(n.Status.Version)
			if n.Status.Role == v1.RoleManager && counts {
				managers = append(managers, n)
				if n.Status.Version == "" {
					silent = n.Metadata.Name
				}
			}
		}
		if silent == "" {
			return managers, nil
		}
		if changes == nil {
			changes = s.Watch(ctx, rev)
		}
		switch b, ok := <-changes; {
		case ctx.Err() != nil || !ok:
			return nil, fmt.Errorf("%w: manager %s has not reported its release yet; try again, or if it is gone: warrenctl node rm %s", store.ErrForbidden, silent, silent)
		case b.Err != nil:
			return nil, b.Err
		}
	}
}
