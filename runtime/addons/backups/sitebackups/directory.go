package sitebackups

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"warren.io/warren/apis/meta"
	"warren.io/warren/runtime/addons/backups/target"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/machine/datadisk"
	"warren.io/warren/runtime/host/volumes"
	"warren.io/warren/runtime/policy/nodesettings"
)

// directory is a target on this machine. It leaves the reserve of its disk to tasks.
type directory struct {
	target.Target
	path, node string
}

func (n *Node) openDirectory(l target.Location, bandwidth meta.Bytes) (target.Target, error) {
	path := l.Path
	if path == "" {
		path = filepath.Join(n.DataDir, volumes.Folder, "backups", "repository")
	} else if !slices.ContainsFunc(n.AllowedPaths.Or(n.HostPaths), func(allowed string) bool { return isWithin(path, allowed) }) {
		return nil, fmt.Errorf("%w: node %s does not allow backups in %s; %s",
			target.ErrDenied, n.Name(), path, nodesettings.HostPathHint(n.Name(), path))
	}
	t, err := target.Open(target.Location{Kind: target.Directory, Path: path}, target.Options{BytesPerSecond: int64(bandwidth)})
	if err != nil {
		return nil, err
	}
	// A target looks for leftovers before its first write, which would otherwise be each one.
	kept, _ := n.directories.LoadOrStore(fmt.Sprint(path, " ", bandwidth), directory{t, path, n.Name()})
	return kept.(directory), nil
}

// isWithin reports whether a path is below a directory, and no symbolic link leads it out. Neither has to exist.
func isWithin(path, dir string) bool {
	rest, below := strings.CutPrefix(path+"/", strings.TrimSuffix(dir, "/")+"/")
	if !below {
		return false
	}
	root, err := os.OpenRoot(dir)
	if err != nil {
		return true // the target says what is wrong with it
	}
	defer root.Close()
	_, err = root.Stat(filepath.Clean(rest))
	isBroken := errors.Is(err, syscall.EIO) || errors.Is(err, syscall.ENOTDIR)
	return err == nil || errors.Is(err, fs.ErrNotExist) || isBroken
}

// Put implements target.Target.
func (d directory) Put(ctx context.Context, name string, data []byte) error {
	if errors.Is(volumes.CheckWrite(len(data), d.path), host.ErrNoSpace) {
		return fmt.Errorf("%s on node %s: %w, except for the 2%% of its disk that stay free; make room, or keep fewer backups",
			d.path, d.node, target.ErrFull)
	}
	return d.Target.Put(ctx, name, data)
}

func (d directory) sharesDiskWith(data string) bool { return datadisk.SameDisk(d.path, data) }
