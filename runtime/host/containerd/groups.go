package containerd

import (
	"cmp"
	"context"
	"slices"

	"github.com/containerd/containerd/v2/core/mount"
	"github.com/opencontainers/runtime-spec/specs-go"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host/containerd/runtimespec"
)

// addGroups adds supplemental groups to a user.
func addGroups(ctx context.Context, usr *specs.User, groups []v1.Group, rootfs []mount.Mount) error {
	ids, ok := runtimespec.NumericGroups(groups)
	if !ok {
		var wrong error // without the path of the mount
		err := mount.WithReadonlyTempMount(ctx, rootfs, func(root string) error {
			ids, wrong = runtimespec.LookUpGroups(root, groups)
			return nil
		})
		if err := cmp.Or(wrong, err); err != nil {
			return err
		}
	}
	usr.AdditionalGids = slices.Clip(usr.AdditionalGids) // other tasks of the image share the list
	for _, id := range ids {
		if !slices.Contains(usr.AdditionalGids, id) {
			usr.AdditionalGids = append(usr.AdditionalGids, id)
		}
	}
	return nil
}
