package volumes

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/fnv"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"

	"warren.io/warren/runtime/host/volumes/reflink"
	"warren.io/warren/runtime/internal/osfile"
)

// Project quotas of ext4 and XFS, in the form of the kernel (linux/fs.h, quota.h, dqblk_xfs.h). Every file has the number of a project, which new
// files inherit from their directory, and the file system counts and limits the total usage of each project.
const (
	ofProjects  = 2          // PRJQUOTA
	getQuota    = 0x800007   // Q_GETQUOTA
	setQuota    = 0x800008   // Q_SETQUOTA
	quotaState  = 'X'<<8 + 5 // Q_XGETQSTAT
	spaceLimits = 1          // QIF_BLIMITS
	enforced    = 1 << 5     // FS_QUOTA_PDQ_ENFD
	quotaBlock  = 1024

	// firstProject is the first number for volumes; they end before twice that. Administrators and tools count from 1, and container engines do not
	// get much higher.
	firstProject = 1 << 30
)

// errNotPermitted is returned if the file system has quotas, and the kernel does not let this process set any.
var errNotPermitted = errors.New("the disk has quotas, which warren is not permitted to set here: it lacks CAP_SYS_ADMIN, as in an unprivileged container")

// assignProject calls the function assignProject. Without permission the size is only monitored.
func (e *env) assignProject(dir string) error {
	err := assignProject(dir)
	if errors.Is(err, errNotPermitted) {
		e.warnNotEnforced(err)
		return nil
	}
	return err
}

// warnNotEnforced logs why sizes are not enforced, once for each reason.
func (e *env) warnNotEnforced(why error) {
	if _, told := e.warned.LoadOrStore(why.Error(), true); !told {
		e.log.Error(why, "the size of volumes is not enforced, only monitored")
	}
}

// assigning is held from the choice of a free number until a directory has it.
var assigning sync.Mutex

// quota is struct if_dqblk.
type quota struct {
	HardBlocks, SoftBlocks, Bytes, HardFiles, SoftFiles, Files, BlockTime, FileTime uint64
	Valid                                                                           uint32
	_                                                                               uint32
}

func askQuota(f *os.File, command, project uint32, answer unsafe.Pointer) error {
	_, _, err := unix.Syscall6(unix.SYS_QUOTACTL_FD, f.Fd(), uintptr(command<<8|ofProjects), uintptr(project), uintptr(answer), 0, 0)
	if err != 0 {
		return err
	}
	return nil
}

// enforcesQuotas reports whether the file system of a file enforces project quotas.
func enforcesQuotas(f *os.File) bool {
	var state [256]byte                                       // struct fs_quota_stat is shorter
	err := askQuota(f, quotaState, 0, unsafe.Pointer(&state)) //nolint:gosec // the kernel takes nothing else
	return err == nil && binary.NativeEndian.Uint16(state[2:])&enforced != 0
}

func quotaOf(f *os.File, project uint32) (q quota, err error) {
	err = askQuota(f, getQuota, project, unsafe.Pointer(&q))       //nolint:gosec // the kernel takes nothing else
	if errors.Is(err, unix.ENOENT) || errors.Is(err, unix.ESRCH) { // the project has never been used
		return quota{}, nil
	}
	return q, err
}

func setQuotaLimit(f *os.File, project uint32, size int64) error {
	q := quota{HardBlocks: blocksOf(size), Valid: spaceLimits}
	return askQuota(f, setQuota, project, unsafe.Pointer(&q)) //nolint:gosec // the kernel takes nothing else
}

func blocksOf(size int64) uint64 { return uint64(size+quotaBlock-1) / quotaBlock }

// isVolumeProject reports whether a project belongs to a volume.
func isVolumeProject(project uint32) bool { return project >= firstProject && project < 2*firstProject }

// projectOf opens a directory and reads its attributes. It returns no file if the file system does not enforce quotas.
func projectOf(dir string) (*os.File, reflink.Attributes, error) {
	var a reflink.Attributes
	f, err := os.Open(dir)
	if err != nil {
		return nil, a, err
	}
	if !enforcesQuotas(f) {
		return nil, a, f.Close()
	}
	if a, err = reflink.GetAttributes(f); err != nil {
		return nil, a, errors.Join(fmt.Errorf("read the project of %s: %w", dir, err), f.Close())
	}
	return f, a, nil
}

// assignProject gives the data of a volume a project of its own, before any task uses it, since files cannot be renamed into a directory of another
// project. All data gets one if the file system has quotas, so that a limit that is set later takes effect at once.
func assignProject(dir string) error {
	f, a, err := projectOf(dir)
	if err != nil || f == nil {
		return err
	}
	defer f.Close()
	if isVolumeProject(a.Project) {
		return nil
	}
	// If somebody else uses quotas for this folder, data could not be exchanged with other data any more.
	above, err := os.Open(filepath.Dir(dir))
	if err != nil {
		return err
	}
	defer above.Close()
	if top, err := reflink.GetAttributes(above); err != nil || top.Project != 0 || a.Project != 0 {
		return nil //nolint:nilerr // its size is monitored
	}
	paths, err := listTree(dir)
	if err != nil || paths == nil {
		return err
	}
	assigning.Lock()
	defer assigning.Unlock()
	project, err := freeProject(f, dir)
	if errors.Is(err, unix.EPERM) {
		return errNotPermitted
	}
	if err != nil {
		return fmt.Errorf("find a project for %s: %w", dir, err)
	}
	for i := range paths { // the directory itself comes last: if it has a number, everything in it has
		if err := setProject(paths[len(paths)-1-i], project); err != nil {
			return fmt.Errorf("set the quota project of %s: %w", paths[len(paths)-1-i], err)
		}
	}
	return nil
}

// listTree lists a directory recursively. It returns nil if not everything can get a number: symbolic links, pipes and devices inherit one only when
// they are created, and could not be renamed without.
func listTree(dir string) (paths []string, err error) {
	var top unix.Stat_t
	if err := unix.Stat(dir, &top); err != nil {
		return nil, err
	}
	errOther := errors.New("not all can have a number")
	err = filepath.WalkDir(dir, func(path string, e fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		info, err := e.Info()
		if err != nil {
			return err
		}
		if st, ok := info.Sys().(*syscall.Stat_t); !ok || st.Dev != top.Dev || !e.IsDir() && !e.Type().IsRegular() {
			return errOther
		}
		paths = append(paths, path)
		return nil
	})
	if errors.Is(err, errOther) {
		return nil, nil
	}
	return paths, err
}

// setLimit sets the limit for a volume, 0 for none, and reports whether it is enforced.
func setLimit(dir string, size int64) (bool, error) {
	f, a, err := projectOf(dir)
	if err != nil || f == nil {
		return false, err
	}
	defer f.Close()
	if !isVolumeProject(a.Project) {
		return false, nil
	}
	q, err := quotaOf(f, a.Project)
	if err == nil && q.HardBlocks != blocksOf(size) {
		err = setQuotaLimit(f, a.Project, size)
	}
	if errors.Is(err, unix.EPERM) {
		return false, errNotPermitted
	}
	if err != nil {
		return false, fmt.Errorf("set the quota of %s: %w", dir, err)
	}
	return size > 0, nil
}

// clearLimit removes the limit from data that does not belong to a volume any more.
func clearLimit(dir string) error {
	_, err := setLimit(dir, 0)
	return osfile.IgnoreMissing(err)
}

// freeProject returns an unused number. The search starts at a hash of the path, so that other processes are unlikely to choose the same.
func freeProject(f *os.File, dir string) (uint32, error) {
	h := fnv.New32a()
	_, _ = h.Write([]byte(dir))
	named := map[uint32]bool{}
	for _, file := range []string{"/etc/projects", "/etc/projid"} {
		if text, err := os.ReadFile(file); err == nil {
			namedProjects(text, named)
		}
	}
	for n := h.Sum32() % firstProject; ; n = (n + 1) % firstProject {
		if named[firstProject+n] {
			continue
		}
		if q, err := quotaOf(f, firstProject+n); err != nil || q.Files == 0 && q.Bytes == 0 && q.HardBlocks == 0 && q.SoftBlocks == 0 && q.HardFiles == 0 && q.SoftFiles == 0 {
			return firstProject + n, err
		}
	}
}

// namedProjects adds the numbers that an administrator has assigned, as NUMBER:PATH or NAME:NUMBER.
func namedProjects(text []byte, to map[uint32]bool) {
	for line := range bytes.Lines(text) {
		for part := range bytes.SplitSeq(bytes.TrimSpace(line), []byte(":")) {
			if n, err := strconv.ParseUint(string(part), 10, 32); err == nil {
				to[uint32(n)] = true
			}
		}
	}
}

// setProject sets the project of a file, and makes new files in a directory inherit it.
func setProject(path string, project uint32) error {
	f, err := os.OpenFile(path, os.O_RDONLY|unix.O_NOFOLLOW|unix.O_NONBLOCK, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	a, err := reflink.GetAttributes(f)
	if err != nil {
		return err
	}
	before := a
	info, err := f.Stat()
	if err != nil {
		return err
	}
	if a.Project = project; info.IsDir() {
		a.Flags |= reflink.ProjectInherit
	}
	if a == before {
		return nil
	}
	return reflink.SetAttributes(f, a)
}
