package runtimespec

import (
	"cmp"
	"fmt"
	"os"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/opencontainers/runtime-spec/specs-go"
	"golang.org/x/sys/unix"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

// mounts drops the default tmpfs on /run, which would hide what images have there, shows the task its own control group, and adds the files that
// name hosts and what the task mounts.
func mounts(defaults []specs.Mount, in Input) ([]specs.Mount, error) {
	var own []specs.Mount
	access := "rw"
	if in.Task.Template.ReadOnlyRootFilesystem {
		access = "ro"
	}
	owners := path.Join(path.Dir(in.Files), in.Task.NetworkOf, "resolv.conf")
	if file := in.Attachment.ResolvConf; path.Dir(file) == in.Files || in.Task.NetworkOf != "" && file == owners {
		own = append(own, Bind(file, "/etc/resolv.conf", access))
	} else if file != "" { // others have it, too
		own = append(own, Bind(file, "/etc/resolv.conf", "ro"))
	}
	own = append(own, Bind(path.Join(in.Files, "hosts"), "/etc/hosts", access), Bind(path.Join(in.Files, "hostname"), "/etc/hostname", access))
	own = slices.DeleteFunc(append(own, consoleMounts(in)...), func(m specs.Mount) bool {
		return indexOfMount(in.Mounts, m.Destination) >= 0
	})
	own, err := sortMounts(slices.Concat(own, in.Mounts, initMounts(in), updateLockMounts(in)), in.Secrets, in.Uploads)
	if err != nil {
		return nil, err
	}
	cgroup := specs.Mount{Destination: "/sys/fs/cgroup", Type: "cgroup", Source: "cgroup",
		Options: []string{"nosuid", "noexec", "nodev", "relatime", "ro"}}
	all := slices.DeleteFunc(append(slices.Clone(defaults), cgroup), func(m specs.Mount) bool {
		// As in Docker, the machine's /dev and /sys come with what is mounted below them.
		covered := slices.ContainsFunc(own, func(o specs.Mount) bool { return isWithin(m.Destination, o.Destination) })
		return m.Destination == "/run" || covered
	})
	for i := range all {
		if size := in.Task.Template.ShmSize; all[i].Destination == "/dev/shm" && size > 0 {
			all[i].Options = append(slices.Clone(all[i].Options), "size="+strconv.FormatInt(int64(size), 10)) // the last one counts
		}
	}
	return append(all, own...), checkMountsInDev(own)
}

// updateLockMounts returns the directory of the update lock. It is in memory and ends with the process, so that a lock
// costs no write and never outlives a crash.
func updateLockMounts(in Input) []specs.Mount {
	if in.Task.Template.UpdateLock == nil {
		return nil
	}
	return []specs.Mount{{Destination: path.Dir(v1.UpdateLockPath), Type: "tmpfs", Source: "tmpfs",
		Options: []string{"nosuid", "noexec", "nodev", "mode=1777", "size=64k"}}}
}

// sortMounts puts mounts after those that they lie in. It makes the mount points below the directories of sources, where runc cannot, since
// they are read-only there.
func sortMounts(all []specs.Mount, sources ...string) ([]specs.Mount, error) {
	slices.SortStableFunc(all, func(a, b specs.Mount) int { return strings.Compare(a.Destination, b.Destination) })
	for i, m := range all {
		outer := -1
		for j := range i {
			if strings.HasPrefix(m.Destination, all[j].Destination+"/") {
				outer = j // the last one is the innermost
			}
		}
		hasOuter := func(dir string) bool { return dir != "" && strings.HasPrefix(all[outer].Source, dir+"/") }
		if outer < 0 || !slices.ContainsFunc(sources, hasOuter) {
			continue
		}
		if err := makeMountPoint(all[outer].Source, strings.TrimPrefix(m.Destination, all[outer].Destination+"/"), m); err != nil {
			return nil, fmt.Errorf("create mount point %s: %w", m.Destination, err)
		}
	}
	return all, nil
}

// makeMountPoint does not leave dir, which may have links from an archive.
func makeMountPoint(dir, at string, m specs.Mount) error {
	root, err := os.OpenRoot(dir)
	if err != nil {
		return err
	}
	defer func() { _ = root.Close() }()
	info, err := os.Stat(m.Source)
	if m.Type != "bind" || err == nil && info.IsDir() {
		return root.MkdirAll(at, 0o755)
	}
	if err := root.MkdirAll(path.Dir(at), 0o755); err != nil {
		return err
	}
	f, err := root.OpenFile(at, os.O_CREATE, 0o444)
	if err != nil {
		return err
	}
	return f.Close()
}

// Bind mounts a file or directory of the machine, with all that is mounted below it now.
func Bind(from, to, access string) specs.Mount {
	return specs.Mount{Destination: to, Type: "bind", Source: from, Options: []string{"rbind", "rprivate", access}}
}

// BindHostPath mounts a hostPath. What the machine unmounts below it disappears from the task, too: otherwise it would keep disks busy, and the secrets
// of tasks that have ended. A read-only one stays as it was at the start, since the kernel would let the task write to what is mounted there later.
func BindHostPath(from, to string, readOnly bool) specs.Mount {
	m := Bind(from, to, Access(readOnly))
	if !readOnly {
		m.Options[1] = "rslave"
	}
	return m
}

// Access returns the mount option for a read-only or writable mount. Read-only includes all that is mounted below, if the kernel can do that (5.12).
func Access(readOnly bool) string {
	switch {
	case !readOnly:
		return "rw"
	case unix.MountSetattr(-1, "", 0, &unix.MountAttr{}) == unix.ENOSYS:
		return "ro"
	}
	return "rro"
}

// Tmpfs returns a tmpfs of a task with a memory limit.
func Tmpfs(m *v1.Mount, limit meta.Bytes, usr specs.User) specs.Mount {
	owner := OwnerOf(m, usr, 0o1777)
	options := []string{"nosuid", "nodev", "rw", fmt.Sprintf("mode=%o", owner.Mode), fmt.Sprintf("uid=%d", owner.UID), fmt.Sprintf("gid=%d", owner.GID)}
	if m.ReadOnly {
		options[2] = "ro"
	}
	if m.Tmpfs.Percent > 0 {
		options = append(options, fmt.Sprintf("size=%d%%", m.Tmpfs.Percent))
	} else if size := cmp.Or(m.Tmpfs.Size, limit); size > 0 {
		options = append(options, "size="+strconv.FormatInt(int64(size), 10))
	}
	return specs.Mount{Destination: m.Target(), Type: "tmpfs", Source: "tmpfs", Options: options}
}

// Owner has the owner and mode of the files of a mount.
type Owner struct {
	UID, GID int
	Mode     uint32
}

// OwnerOf returns those that a mount asks for, or else the user that the task runs as and a default mode.
func OwnerOf(m *v1.Mount, usr specs.User, mode uint32) Owner {
	o := Owner{int(usr.UID), int(usr.GID), mode}
	if m.UID != nil {
		o.UID = int(*m.UID)
	}
	if m.GID != nil {
		o.GID = int(*m.GID)
	}
	if n, err := strconv.ParseUint(m.Mode, 8, 12); err == nil {
		o.Mode = uint32(n)
	}
	return o
}
