package mounts

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"regexp"
	"slices"
	"sync"

	"github.com/containerd/containerd/v2/core/mount"
	cfs "github.com/containerd/continuity/fs"
	"github.com/opencontainers/runtime-spec/specs-go"
	"golang.org/x/sys/unix"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host/containers/runtimespec"
	"warren.io/warren/runtime/host/images"
	"warren.io/warren/runtime/host/images/ociarchive"
)

// User is what the files of an image say about a user.
type User struct {
	specs.User
	UnreadablePasswd bool
}

// Users finds the users of tasks. Layers do not change, so each is looked up once for an image.
type Users struct {
	known sync.Map // User by image and name
}

// Find returns the user that a task runs as, with its groups. changed says that the task may have changed its files.
func (u *Users) Find(ctx context.Context, t *v1.TaskTemplate, img *images.Image, rootfs []mount.Mount, changed bool,
) (found User, err error) {
	name := cmp.Or(t.User, img.Config.User, "root")
	key := img.ChainID + " " + name
	if known, ok := u.known.Load(key); ok && !changed {
		found = known.(User)
	} else if err := withFiles(ctx, rootfs, func(root string) error { return found.lookUp(root, name) }); err != nil {
		return found, err
	} else if !changed {
		u.known.Store(key, found)
	}
	if found.User, err = runtimespec.RunAs(found.User, t); err != nil {
		return found, err
	}
	err = found.addGroups(ctx, t.SupplementalGroups, rootfs)
	return found, err
}

func (u *User) lookUp(root, name string) (err error) {
	u.UnreadablePasswd = runtimespec.HasUnreadablePasswd(root)
	var numeric bool
	u.User, numeric = runtimespec.NumericUser(name)
	if !numeric {
		u.User, err = runtimespec.LookUpUser(root, name)
	}
	return err
}

func (u *User) addGroups(ctx context.Context, groups []v1.Group, rootfs []mount.Mount) (err error) {
	ids, numeric := runtimespec.NumericGroups(groups)
	if !numeric {
		err = withFiles(ctx, rootfs, func(root string) (err error) {
			ids, err = runtimespec.LookUpGroups(root, groups)
			return err
		})
	}
	u.AdditionalGids = slices.Clip(u.AdditionalGids) // other tasks of the image share the list
	for _, id := range ids {
		if !slices.Contains(u.AdditionalGids, id) {
			u.AdditionalGids = append(u.AdditionalGids, id)
		}
	}
	return err
}

// withFiles mounts a root file system for work. Unlike containerd, it does not add the mount point to work's error.
func withFiles(ctx context.Context, rootfs []mount.Mount, work func(root string) error) error {
	var failed error
	err := mount.WithReadonlyTempMount(ctx, rootfs, func(root string) error {
		failed = work(root)
		return nil
	})
	return cmp.Or(failed, err)
}

// copyDir copies a directory out of a root file system. The error is the same at each try, though the mount point is
// not: a task that fails again and again reports one thing.
func copyDir(ctx context.Context, rootfs []mount.Mount, path, to string) error {
	if err := withFiles(ctx, rootfs, func(root string) error { return copyImageDir(root, path, to) }); err != nil {
		return &imageError{err}
	}
	return nil
}

// imageError leaves the temporary mount point of an image out of an error.
type imageError struct{ error }

var tempMountPath = regexp.MustCompile(`[^ ]*/containerd-mount[0-9]+`)

func (e *imageError) Error() string { return tempMountPath.ReplaceAllString(e.error.Error(), "IMAGE") }

func (e *imageError) Unwrap() error { return e.error }

// copyImageDir copies a directory of an image, if there is one, with owners, modes, links and extended attributes.
func copyImageDir(root, path, to string) error {
	from, err := cfs.RootPath(root, path)
	if err != nil {
		return err
	}
	switch info, err := os.Stat(from); {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err != nil:
		return err
	case !info.IsDir():
		return fmt.Errorf("%w: %s is a file in the image, and a volume is a directory", ociarchive.ErrInvalid, path)
	}
	return cfs.CopyDir(to, from, cfs.WithXAttrErrorHandler(func(_, _, _ string, err error) error {
		if errors.Is(err, unix.ENOTSUP) { // the disk of the volume has none
			return nil
		}
		return err
	}))
}
