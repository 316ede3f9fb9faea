package embedded

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"github.com/klauspost/compress/zstd"
	"golang.org/x/sys/unix"

	"warren.io/warren/runtime/internal/osfile"
	"warren.io/warren/runtime/store/durable"
)

// This file unpacks the shim, runc and init that warren carries.

// errNoAssets is the error of a binary that was built without hack/build/assets.
var errNoAssets = errors.New("this binary does not include the shim and runc: build it with hack/build/assets")

// Programs are the paths of the executables that tasks need.
type Programs struct {
	Dir              string // DATA/bin/<hash>
	Shim, Runc, Init string
}

type asset struct {
	SHA256 string `json:"sha256"`
	Size   int64  `json:"size"`
}

var assetNames = []string{"shim", "runc", "init"}

// UnpackPrograms unpacks the programs into a directory of bin that is named after their content, unless they are there. Directories of other versions stay:
// shims that were started from them may still run. After a crash of the machine the content is verified.
func UnpackPrograms(from fs.FS, bin string, crashed bool) (Programs, error) {
	data, err := fs.ReadFile(from, "assets/manifest.json")
	if errors.Is(err, fs.ErrNotExist) {
		return Programs{}, errNoAssets
	}
	if err != nil {
		return Programs{}, fmt.Errorf("read assets: %w", err)
	}
	manifest := map[string]asset{}
	if err := json.Unmarshal(data, &manifest); err != nil {
		return Programs{}, fmt.Errorf("read assets/manifest.json: %w", err)
	}
	dir := filepath.Join(bin, folderName(manifest))
	p := Programs{Dir: dir, Shim: filepath.Join(dir, "shim"), Runc: filepath.Join(dir, "runc"), Init: filepath.Join(dir, "init")}
	if isUnpacked(dir, manifest, crashed) {
		return p, nil
	}
	if err := unpackTo(from, dir, manifest); err != nil {
		return Programs{}, fmt.Errorf("unpack programs to %s: %w", dir, err)
	}
	return p, nil
}

func folderName(manifest map[string]asset) string {
	h := sha256.New()
	for _, name := range assetNames {
		fmt.Fprintln(h, name, manifest[name].SHA256)
	}
	return hex.EncodeToString(h.Sum(nil))[:16]
}

// isUnpacked reports whether all programs are there. Their size is enough, unless verify is set: the directory got its name after its files had been
// verified and synced.
func isUnpacked(dir string, manifest map[string]asset, verify bool) bool {
	for _, name := range assetNames {
		info, err := os.Stat(filepath.Join(dir, name))
		if err != nil || info.Size() != manifest[name].Size {
			return false
		}
		if !verify {
			continue
		}
		data, err := os.ReadFile(filepath.Join(dir, name))
		if sum := sha256.Sum256(data); err != nil || hex.EncodeToString(sum[:]) != manifest[name].SHA256 {
			return false
		}
	}
	return true
}

func unpackTo(from fs.FS, dir string, manifest map[string]asset) error {
	if err := os.MkdirAll(filepath.Dir(dir), 0o755); err != nil {
		return err
	}
	tmp, err := os.MkdirTemp(filepath.Dir(dir), ".unpack-")
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(tmp) }()
	var before []byte
	for _, name := range assetNames {
		if before, err = unpackFile(from, name, filepath.Join(tmp, name), manifest[name], before); err != nil {
			return err
		}
	}
	if err := os.Chmod(tmp, 0o755); err != nil {
		return err
	}
	if err := os.RemoveAll(dir); err != nil { // damaged, or it would have been complete
		return err
	}
	if err := os.Rename(tmp, dir); err != nil {
		return err
	}
	return durable.SyncDir(filepath.Dir(dir))
}

// unpackFile writes a program and returns it. It is packed as its difference from the one before.
func unpackFile(from fs.FS, name, to string, want asset, before []byte) ([]byte, error) {
	packed, err := fs.ReadFile(from, "assets/"+name+".zst")
	if err != nil {
		return nil, err
	}
	z, err := zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecoderDictRaw(1, before))
	if err != nil {
		return nil, err
	}
	defer z.Close()
	raw, err := z.DecodeAll(packed, make([]byte, 0, want.Size))
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", name, err)
	}
	if sum := sha256.Sum256(raw); hex.EncodeToString(sum[:]) != want.SHA256 {
		return nil, fmt.Errorf("%s does not match its checksum", name)
	}
	f, err := os.OpenFile(to, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o755)
	if err != nil {
		return nil, err
	}
	_, err = f.Write(raw)
	return raw, errors.Join(err, f.Sync(), f.Close())
}

// RuncOffXFS returns the runc to use. It runs inside each container for a moment, where /proc shows its file. A copy
// costs megabytes, so only XFS gets one.
func RuncOffXFS(p Programs, copies string) (string, error) {
	var disk unix.Statfs_t
	if err := unix.Statfs(p.Runc, &disk); err != nil || disk.Type != unix.XFS_SUPER_MAGIC {
		return p.Runc, err
	}
	if err := makeProgramDir(copies); err != nil {
		return "", err
	}
	runc := filepath.Join(copies, filepath.Base(p.Dir), "runc")
	if osfile.Exists(runc) {
		return runc, nil
	}
	if err := os.MkdirAll(filepath.Dir(runc), 0o700); err != nil {
		return "", err
	}
	return runc, CopyUnshared(p.Runc, runc)
}

// makeProgramDir makes a directory that is not on XFS, and from which programs can run: /run is often noexec.
func makeProgramDir(dir string) error {
	var disk unix.Statfs_t
	if err := errors.Join(os.MkdirAll(dir, 0o700), unix.Statfs(dir, &disk)); err != nil {
		return err
	}
	if disk.Type != unix.XFS_SUPER_MAGIC && disk.Flags&unix.ST_NOEXEC == 0 {
		return nil
	}
	return os.NewSyscallError("mount", unix.Mount("tmpfs", dir, "tmpfs", unix.MS_NOSUID|unix.MS_NODEV, "mode=0700"))
}

// CopyUnshared writes the bytes itself, since io.Copy may let both files share their blocks.
func CopyUnshared(from, to string) error {
	info, err := os.Stat(from)
	if err != nil {
		return err
	}
	content, err := os.ReadFile(from)
	if err != nil {
		return err
	}
	// A program cannot run while a child that was forked meanwhile has it open for writing.
	syscall.ForkLock.RLock()
	defer syscall.ForkLock.RUnlock()
	partial := to + ".partial"
	if err := errors.Join(os.WriteFile(partial, content, 0o600), os.Chmod(partial, info.Mode().Perm())); err != nil {
		_ = os.Remove(partial) // it may have taken the last free memory of /run
		return err
	}
	return os.Rename(partial, to)
}
