package devices

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"golang.org/x/sys/unix"
	"tags.cncf.io/container-device-interface/pkg/cdi"

	"warren.io/warren/runtime/internal/chans"
	"warren.io/warren/runtime/internal/delay"
)

// settleTime lets udev make the links and set the mode of a new device.
const settleTime = 200 * time.Millisecond

// Watch calls changed once, and then whenever a device may have come or gone, until ctx ends or it fails. It does not
// use fsnotify, which would wake up at each write to a device.
func (p *Pool) Watch(ctx context.Context, changed func()) error {
	for {
		redeclared := p.redeclared.Next()
		round, cancel := context.WithCancel(ctx)
		go func() {
			chans.Wait(round, redeclared)
			cancel()
		}()
		err := p.watch(round, changed)
		cancel()
		if !chans.IsClosed(redeclared) {
			return err
		}
	}
}

func (p *Pool) watch(ctx context.Context, changed func()) error {
	fd, err := unix.InotifyInit1(unix.IN_CLOEXEC | unix.IN_NONBLOCK)
	if err != nil {
		return err
	}
	events := os.NewFile(uintptr(fd), "inotify")
	defer func() { _ = events.Close() }()
	defer context.AfterFunc(ctx, func() { _ = events.SetReadDeadline(time.Now()) })()
	const mask = unix.IN_CREATE | unix.IN_DELETE | unix.IN_MOVE | unix.IN_DELETE_SELF | unix.IN_MOVE_SELF
	buffer := make([]byte, 16<<10)
	for {
		dirs := p.watchedDirs()
		for _, dir := range dirs {
			if _, err := unix.InotifyAddWatch(fd, dir, mask); err != nil && !errors.Is(err, unix.ENOENT) {
				return err
			}
		}
		changed()
		if slices.Equal(dirs, p.watchedDirs()) { // otherwise one has appeared before its parent was watched
			if _, err := events.Read(buffer); err != nil {
				return err
			}
		}
		if !delay.Sleep(ctx, settleTime) {
			return ctx.Err()
		}
	}
}

// watchedDirs returns the directories in which devices, or the directories that lead to them, come and go.
func (p *Pool) watchedDirs() []string {
	dirs := []string{"/dev"} // a task may have a device that is no longer declared
	for _, pattern := range p.patterns() {
		dirs = append(dirs, parentsOf(pattern)...)
		paths, _ := filepath.Glob(pattern)
		for _, path := range paths {
			if target, err := os.Readlink(path); err == nil {
				if !filepath.IsAbs(target) {
					target = filepath.Join(filepath.Dir(path), target)
				}
				dirs = append(dirs, parentsOf(target)...)
			}
			_ = filepath.WalkDir(path+"/", func(at string, e fs.DirEntry, err error) error {
				if err == nil && e.IsDir() {
					dirs = append(dirs, at)
				}
				return nil
			})
		}
	}
	slices.Sort(dirs)
	return slices.Compact(dirs)
}

// patterns returns the declared paths, and the files of CDI devices with their specifications.
func (p *Pool) patterns() (all []string) {
	for _, patterns := range p.declared() {
		all = append(all, patterns...)
	}
	if specs := p.specs(); specs != nil {
		for _, name := range specs.ListDevices() {
			all = append(all, hostFiles(specs.GetDevice(name))...)
		}
	}
	return all
}

func hostFiles(d *cdi.Device) []string {
	all := []string{d.GetSpec().GetPath()}
	for _, n := range d.ContainerEdits.DeviceNodes {
		all = append(all, cmp.Or(n.HostPath, n.Path))
	}
	return all
}

// parentsOf returns the directories that match the parents of a pattern, up to the first that exists as it is written.
func parentsOf(pattern string) (dirs []string) {
	for dir := filepath.Dir(pattern); ; dir = filepath.Dir(dir) {
		matches, _ := filepath.Glob(dir)
		dirs = append(dirs, matches...)
		if slices.Contains(matches, dir) || dir == filepath.Dir(dir) {
			return dirs
		}
	}
}
