// Package volumefiles creates backups of the volumes of this node, and stores files with backups: in directories that the node's owner allows, and in one
// of its own, where other nodes put theirs.
//
//	DATA_DIR/volumes/backups/warren-CLUSTER-db-17-20260102T030405Z.volume
//	DATA_DIR/volumes/backups/.warren-CLUSTER-db-17-unfinished              continued when somebody sends the rest
//	DATA_DIR/volumes/backups/.warren-CLUSTER-db-17-20260102T030405Z.volume.scheduled   empty; retention may remove that backup
//	DATA_DIR/volumes/backups/.warren-CLUSTER-db-17-20260102T030405Z.volume.set         see setMark
package volumefiles

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	"warren.io/warren/runtime/encryption"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/machine/datadisk"
	"warren.io/warren/runtime/host/volumes"
	"warren.io/warren/runtime/policy/nodesettings"
	"warren.io/warren/runtime/volumebackup"
)

// Store implements host.VolumeBackups.
type Store struct {
	Node, Cluster, Version string // for the header of a backup
	DataDir                string
	// HostPaths are the directories below which users may access files of this machine.
	HostPaths []string
	// AllowedPaths, if set, takes the place of HostPaths.
	AllowedPaths *host.AllowedPaths
	Snapshots    host.Snapshots
	// OnKept, if set, is called when a restore has added kept data.
	OnKept func()
	// Send sends a backup to another node, which stores it.
	Send func(ctx context.Context, node string, p host.PutBackupRequest, from func(uint32) (io.ReadCloser, error)) (string, error)
}

var _ host.VolumeBackups = (*Store)(nil)

// errInvalid is returned for requests that can never succeed.
var errInvalid = errors.New("cannot be")

func (s *Store) ownDir() string { return filepath.Join(s.DataDir, volumes.Folder, "backups") }

// openDir opens a directory for backups. Symbolic links in it cannot lead out of what the owner of the machine allows.
func (s *Store) openDir(dir string) (*os.Root, string, error) {
	own := s.ownDir()
	if dir == "" || path.Clean(dir) == own {
		if err := os.MkdirAll(own, 0o700); err != nil {
			return nil, "", err
		}
		root, err := os.OpenRoot(own)
		return root, own, err
	}
	dir = path.Clean(dir)
	for _, allowed := range s.AllowedPaths.Or(s.HostPaths) {
		rest, below := strings.CutPrefix(dir+"/", strings.TrimSuffix(allowed, "/")+"/")
		if !below || !path.IsAbs(dir) {
			continue
		}
		root, err := os.OpenRoot(allowed)
		if rest = strings.TrimSuffix(rest, "/"); err == nil && rest != "" {
			top := root
			root, err = top.OpenRoot(rest)
			err = errors.Join(err, top.Close())
		}
		if errors.Is(err, fs.ErrNotExist) {
			return nil, "", fmt.Errorf("directory %s does not exist on node %s", dir, s.Node)
		}
		return root, dir, err
	}
	return nil, "", fmt.Errorf("node %s does not allow backups in %s; %s", s.Node, dir, nodesettings.HostPathHint(s.Node, dir))
}

// openMounted is like openDir, but refuses the mount point of a missing disk. What is there can still be read.
func (s *Store) openMounted(dir string) (*os.Root, string, error) {
	root, dir, err := s.openDir(dir)
	if err != nil || dir == s.ownDir() { // the node itself waits for that disk
		return root, dir, err
	}
	if err := datadisk.CheckBackupDisk(dir); err != nil {
		return nil, "", errors.Join(fmt.Errorf("on node %s, %w", s.Node, err), root.Close())
	}
	return root, dir, nil
}

// ReadBackup implements host.VolumeBackups.
func (s *Store) ReadBackup(ctx context.Context, file string, offset int64, to io.Writer) error {
	in, name := path.Split(file) // a name without a directory is in the node's own
	root, dir, err := s.openDir(in)
	if err != nil {
		return fmt.Errorf("read backup: %w", err)
	}
	defer root.Close()
	f, err := root.Open(name)
	if errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("read backup: %w: %s on node %s; available: %s", host.ErrNoFile, file, s.Node, listBackups(root))
	}
	if err != nil {
		return fmt.Errorf("read backup %s: %w", filepath.Join(dir, name), err)
	}
	defer f.Close()
	if info, err := f.Stat(); err == nil && info.Size() < int64(encryption.BlockHeaderSize) { // cut off before its first block
		return fmt.Errorf("read backup: %w: nothing is in %s on node %s yet", host.ErrNoFile, file, s.Node)
	}
	if head := make([]byte, encryption.BlockHeaderSize); !volumebackup.IsBackup(f, head) {
		return fmt.Errorf("read backup: %s on node %s is not a backup of a volume", file, s.Node)
	}
	if _, err := f.Seek(offset, io.SeekStart); err != nil {
		return err
	}
	_, err = io.Copy(to, contextReader{ctx, f})
	return err
}

// listBackups returns the names of the backups in a directory, for error messages.
func listBackups(root *os.Root) string {
	entries, _ := fs.ReadDir(root.FS(), ".")
	var names []string
	for _, e := range entries {
		if strings.HasSuffix(e.Name(), volumebackup.Suffix) {
			names = append(names, e.Name())
		}
	}
	if len(names) == 0 {
		return "none"
	}
	return strings.Join(names, ", ")
}

// contextReader reads until ctx ends.
type contextReader struct {
	ctx context.Context
	r   io.Reader
}

// Read implements io.Reader.
func (u contextReader) Read(b []byte) (int, error) {
	if err := u.ctx.Err(); err != nil {
		return 0, err
	}
	return u.r.Read(b)
}

// PutBackup implements host.VolumeBackups.
func (s *Store) PutBackup(ctx context.Context, p host.PutBackupRequest, from func(uint32) (io.ReadCloser, error)) (string, error) {
	if len(p.Key) > 0 {
		return s.restore(ctx, p, from)
	}
	return s.keep(ctx, p, nil, from)
}

// keep stores a backup as a file. With its key it verifies the content, otherwise the checksums.
func (s *Store) keep(ctx context.Context, p host.PutBackupRequest, key []byte, from func(uint32) (io.ReadCloser, error)) (string, error) {
	if at, ours := volumebackup.ParseFileName(p.File, s.Cluster, p.Data); !ours || at.IsZero() {
		return "", fmt.Errorf("keep backup: %.200q %w the name of a backup of %q", p.File, errInvalid, p.Data)
	}
	root, dir, err := s.openMounted(p.Directory)
	if err != nil {
		return "", fmt.Errorf("keep backup: %w", err)
	}
	defer root.Close()
	if dir != s.ownDir() {
		datadisk.MarkBackupDisk(dir)
	}
	if p.File, err = s.receive(ctx, root, p, key, from); err != nil {
		return "", fmt.Errorf("keep backup in %s on node %s: %w", dir, s.Node, err)
	}
	switch { // the new backup was verified; what cannot be removed now is removed after the next one
	case p.Set != "":
		_ = s.pruneSet(root, p)
	case p.Keep != 0:
		_ = s.prune(root, p)
	}
	s.relist(dir)
	return filepath.Join(dir, p.File), nil
}

// receive writes a temporary file, continuing an interrupted attempt, and renames it when it is verified on disk. It returns the new name.
func (s *Store) receive(ctx context.Context, root *os.Root, p host.PutBackupRequest, key []byte, from func(uint32) (io.ReadCloser, error)) (string, error) {
	part := volumebackup.PartialName(s.Cluster, p.Data)
	f, err := root.OpenFile(part, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return "", err
	}
	defer f.Close()
	if err := unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB); err != nil {
		return "", errors.New("another backup of this volume is being written there")
	}
	if err := complete(ctx, f, p.Head, from); errors.Is(err, host.ErrNoSpace) || errors.Is(err, unix.ENOSPC) {
		return "", errors.Join(err, root.Remove(part)) // tasks need the space
	} else if err != nil {
		return "", err
	}
	err = verifyWritten(ctx, f, p.Head, key)          // also after an attempt that was killed before this step
	if err != nil && key != nil && ctx.Err() == nil { // its checksums may be right, so the next attempt would continue it
		return "", errors.Join(fmt.Errorf("it could not be restored: %w", err), root.Remove(part))
	}
	if err != nil {
		return "", err
	}
	name := s.freeName(root, p)
	if err := errors.Join(s.mark(root, name, p), markSet(root, name, p)); err != nil {
		return "", err
	}
	if err := root.Rename(part, name); err != nil {
		return "", err
	}
	top, err := root.Open(".")
	if err != nil {
		return "", err
	}
	return name, errors.Join(top.Sync(), top.Close())
}

// complete appends the blocks that a file lacks.
func complete(ctx context.Context, f *os.File, head []byte, from func(uint32) (io.ReadCloser, error)) error {
	next, at, end, err := volumebackup.ScanPartial(contextReader{ctx, f}, head)
	if err != nil || end {
		return err
	}
	if err := f.Truncate(at); err != nil {
		return err
	}
	r, err := from(next)
	if err != nil {
		return err
	}
	_, err = io.Copy(reserveWriter{volumebackup.WritebackWriter(f, at), f.Name()}, r)
	return errors.Join(err, r.Close())
}

// reserveWriter writes to a file until only the reserve of its disk is free.
type reserveWriter struct {
	to   io.Writer
	file string
}

// Write implements io.Writer.
func (w reserveWriter) Write(b []byte) (int, error) {
	if err := volumes.CheckWrite(len(b), w.file); err != nil {
		return 0, err
	}
	return w.to.Write(b)
}

// verifyWritten reads everything back from the disk.
func verifyWritten(ctx context.Context, f *os.File, head, key []byte) error {
	if err := f.Sync(); err != nil {
		return err
	}
	_ = unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED) // do not read from the cache
	if key != nil {
		return volumebackup.VerifyFile(ctx, f, key)
	}
	if _, err := f.Seek(0, io.SeekStart); err != nil {
		return err
	}
	_, at, end, err := volumebackup.ScanPartial(contextReader{ctx, f}, head)
	if err == nil && !end {
		err = fmt.Errorf("it %w (after byte %d)", encryption.ErrTruncated, at)
	}
	return err
}
