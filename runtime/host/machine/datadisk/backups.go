package datadisk

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/moby/sys/mountinfo"
	"golang.org/x/sys/unix"
)

// backupsKey marks the mount point of a disk that has held backups.
const backupsKey = "backups"

// CheckBackupDisk returns an error that wraps ErrMissing if a directory for backups belongs on a disk that is not
// mounted. What is written there would fill the system's disk, and vanish beneath the other when that returns.
// The directory need not exist.
func CheckBackupDisk(dir string) error { return checkBackupDisk(dir, "/etc") }

func checkBackupDisk(dir, etc string) error {
	listed := configuredMounts(etc)
	for _, at := range unmountedDirsTo(dir) {
		const missing = "%w at %s; mount it or, if it is gone for good, %s"
		if file := listed[at]; file != "" {
			return fmt.Errorf(missing, ErrMissing, at, "remove it from "+file)
		}
		if isMarked(at, backupsKey) {
			return fmt.Errorf(missing, ErrMissing, at, "remove that directory and create it again")
		}
	}
	if _, err := os.Stat(dir); errors.Is(err, fs.ErrNotExist) && LooksUnmounted(dir) {
		return fmt.Errorf("%w for %s; mount it, or create that directory", ErrMissing, dir)
	}
	return nil
}

// MarkBackupDisk makes CheckBackupDisk fail when the disk that a directory has now is missing. It writes only once.
// Without privileges, or with a read-only root, the other evidence has to do.
func MarkBackupDisk(dir string) {
	for _, at := range dirsTo(dir) {
		if slices.Contains(systemMounts, at) || !isMounted(at) {
			continue
		}
		_ = beneath(at, func(hidden string) error {
			if isSameFile(hidden, at) { // a directory may be bound onto itself
				return nil
			}
			return mark(hidden, backupsKey)
		})
	}
}

// LooksUnmounted reports whether a directory is where people mount disks, and none is mounted.
func LooksUnmounted(dir string) bool {
	return slices.ContainsFunc(unmountedDirsTo(dir), func(at string) bool {
		return at == "/mnt" || at == "/run/media" || at+"/" == mediaDir
	})
}

// unmountedDirsTo returns the directories on the way to a path that come after its last mount point.
func unmountedDirsTo(path string) (dirs []string) {
	for _, at := range dirsTo(path) {
		if isMounted(at) {
			dirs = nil
		} else if !slices.Contains(systemMounts, at) {
			dirs = append(dirs, at)
		}
	}
	return dirs
}

// configuredMounts returns the mount points of fstab and of systemd's mount units, each with the file that names it.
func configuredMounts(etc string) map[string]string {
	listed := map[string]string{}
	units, _ := filepath.Glob(filepath.Join(etc, "systemd/system/*.mount")) // the pattern is valid
	for _, unit := range units {
		text, _ := os.ReadFile(unit) // systemd could not use it either
		for line := range strings.Lines(string(text)) {
			if key, value, _ := strings.Cut(line, "="); strings.TrimSpace(key) == "Where" {
				listed[filepath.Clean(strings.TrimSpace(value))] = unit
			}
		}
	}
	fstab := filepath.Join(etc, "fstab")
	atBoot, manual := readFstab(fstab)
	for _, at := range slices.Concat(atBoot, manual) {
		listed[at] = fstab
	}
	return listed
}

// SameDisk reports whether a directory for backups is known to be on the disk of the data, in whatever partition.
func SameDisk(backups, data string) bool {
	disk := diskOf(backups)
	return disk != "" && disk == diskOf(data)
}

// diskOf returns a name for the device that holds a file, or "".
func diskOf(path string) string {
	if device := deviceOf(path); device != "" {
		return wholeDisk(device)
	}
	return ""
}

// deviceOf returns the place in sysfs of the device that holds a file, or "".
func deviceOf(path string) string {
	var st unix.Stat_t
	if unix.Stat(path, &st) != nil {
		return ""
	}
	device := st.Dev
	if unix.Major(device) == 0 { // Btrfs makes up a number for each subvolume
		source := mountSource(path)
		if strings.HasPrefix(source, "/dev/") && unix.Stat(source, &st) == nil {
			device = st.Rdev
		}
	}
	return fmt.Sprintf("/sys/dev/block/%d:%d", unix.Major(device), unix.Minor(device))
}

func mountSource(path string) (source string) {
	path, _ = filepath.EvalSymlinks(path)
	mounts, _ := mountinfo.GetMounts(nil) // without them, file systems are compared
	longest := 0
	for _, m := range mounts {
		prefix := strings.TrimSuffix(m.Mountpoint, "/") + "/"
		if strings.HasPrefix(path+"/", prefix) && len(prefix) >= longest {
			source, longest = m.Source, len(prefix)
		}
	}
	return source
}

// wholeDisk follows a device in sysfs through partitions, images, encryption and logical volumes.
func wholeDisk(device string) string {
	dir, err := filepath.EvalSymlinks(device)
	if err != nil {
		return device
	}
	if _, err := os.Stat(filepath.Join(dir, "partition")); err == nil {
		return wholeDisk(filepath.Dir(dir))
	}
	if below, _ := os.ReadDir(filepath.Join(dir, "slaves")); len(below) == 1 {
		return wholeDisk(filepath.Join(dir, "slaves", below[0].Name()))
	}
	image, _ := os.ReadFile(filepath.Join(dir, "loop/backing_file"))
	if disk := diskOf(strings.TrimSpace(string(image))); disk != "" {
		return disk
	}
	return dir
}
