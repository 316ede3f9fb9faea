package loader

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
	"warren.io/warren/runtime/compose"
	"warren.io/warren/runtime/internal/osfile"
	"warren.io/warren/runtime/manifest"
)

// Limits of what is read. Files beside manifests may be larger than those.
const (
	maxFile  = 16 << 20
	maxTotal = 128 << 20
	maxLinks = 40 // on the way to a file, as in Linux
	// maxEncrypted is the size of the largest file that is looked at for encryption.
	maxEncrypted = 2 * manifest.MaxFile
)

var (
	errOutside  = errors.New("points outside the given files")
	errTooLarge = fmt.Errorf("is larger than %s", meta.Bytes(maxFile))
)

// virtualTop is where Options.FS seems to lie. Compose needs absolute names, and those of a node must not be taken for them.
const virtualTop = "/.warren-tree/"

// tree reads the files of Options.FS, or of this machine, and each only once. It implements compose.Tree.
type tree struct {
	fsys    fs.FS
	root    string // the absolute name of fsys
	decrypt func(name string, data []byte) ([]byte, error)
	// These are as in Options.
	modesUnknown, asCommitted bool

	files   map[string]*content // by absolute name
	visited map[string]bool
	total   int
}

// content is a file that was read.
type content struct {
	File
	plain []byte
	err   error
	// listed is set if it counts among the files of the result. One that Stat has looked into may be any file of the machine.
	listed bool
}

func newTree(o Options) *tree {
	t := &tree{fsys: o.FS, decrypt: o.Decrypt, modesUnknown: o.ModesUnknown, asCommitted: o.AsCommitted,
		files: map[string]*content{}, visited: map[string]bool{}}
	if o.FS != nil {
		t.root, _ = filepath.Abs(virtualTop + cmp.Or(strings.Trim(path.Base("/"+o.Name), "/."), "default")) // only adds a drive
	}
	return t
}

// Abs implements compose.Tree.
func (t *tree) Abs(name string) (string, error) {
	if t.fsys == nil || filepath.IsAbs(name) {
		return filepath.Abs(name)
	}
	return filepath.Join(t.root, name), nil
}

func (t *tree) abs(name string) string {
	abs, _ := t.Abs(name) // without a working directory the file cannot be read either
	return cmp.Or(abs, name)
}

// short returns the name of a file for people: relative to fsys, if there is one.
func (t *tree) short(name string) string {
	if rel, err := filepath.Rel(t.root, t.abs(name)); t.fsys != nil && err == nil && filepath.IsLocal(rel) {
		return filepath.ToSlash(rel)
	}
	return name
}

// real returns the name of a file without links, as fsys or this machine takes it.
func (t *tree) real(name string) (string, error) {
	if t.fsys == nil {
		return filepath.EvalSymlinks(t.abs(name))
	}
	rel, err := filepath.Rel(t.root, t.abs(name))
	if err != nil || !filepath.IsLocal(rel) {
		return "", errOutside
	}
	t.visited[filepath.ToSlash(rel)] = true
	at := "."
	for rest, links := strings.Split(filepath.ToSlash(rel), "/"), 0; len(rest) > 0; {
		next := path.Join(at, rest[0])
		if rest = rest[1:]; !fs.ValidPath(next) {
			return "", errOutside
		}
		if info, err := fs.Lstat(t.fsys, next); err != nil {
			return "", err
		} else if info.Mode()&fs.ModeSymlink == 0 {
			at = next
			continue
		}
		target, err := fs.ReadLink(t.fsys, next)
		switch links++; {
		case err != nil:
			return "", err
		case links > maxLinks:
			return "", errors.New("has too many levels of symbolic links")
		case path.IsAbs(target):
			return "", errOutside
		}
		rest = append(strings.Split(target, "/"), rest...)
	}
	return at, nil
}

func (t *tree) stat(name string) (fs.FileInfo, error) {
	if t.fsys == nil {
		return os.Stat(name)
	}
	at, err := t.real(name)
	if err != nil {
		return nil, err
	}
	return fs.Stat(t.fsys, at)
}

func (t *tree) isDir(name string) bool {
	info, err := t.stat(name)
	return err == nil && info.IsDir()
}

// Stat implements compose.Tree.
func (t *tree) Stat(name string) (fs.FileInfo, error) {
	info, err := t.stat(name)
	if err == nil && t.asCommitted {
		info = committed{info}
	}
	if err != nil || !info.Mode().IsRegular() || info.Size() == 0 || info.Size() > maxEncrypted {
		return info, err
	}
	if c := t.load(name); c.Encrypted {
		return compose.Decrypted{FileInfo: info, Length: int64(len(c.plain))}, nil
	} else if t.modesUnknown || hasPrivateKey(c.plain) {
		return compose.PrivateKey{FileInfo: info}, nil
	}
	return info, nil
}

// committed is a file as git stores it.
type committed struct{ fs.FileInfo }

// Sys has no owner.
func (committed) Sys() any { return nil }

// Mode tells only whether it is a program.
func (c committed) Mode() fs.FileMode {
	mode := c.FileInfo.Mode()
	if mode.IsDir() || mode&0o100 != 0 {
		return mode.Type() | 0o755
	}
	return mode.Type() | 0o644
}

// privateKey matches the keys of TLS, SSH, PGP, OpenVPN, PuTTY, age and WireGuard, also within JSON, but no mere mention of them.
var privateKey = meta.Pattern(`-----BEGIN ([A-Z0-9 ]*PRIVATE KEY( BLOCK)?|OpenVPN Static key V1)-----(\s|\\[rn])+[0-9A-Za-z]|` +
	`PuTTY-User-Key-File-[0-9]: |AGE-SECRET-KEY-(PQ-)?1[0-9A-Z]{58}|PrivateKey *= *[0-9A-Za-z+/]{43}=`)

func hasPrivateKey(data []byte) bool {
	has := func(word string) bool { return bytes.Contains(data, []byte(word)) } // much quicker than the pattern
	return (has("KEY") || has("Key") || has("key V1")) && privateKey().Match(data)
}

// ReadDir implements compose.Tree.
func (t *tree) ReadDir(name string) ([]fs.DirEntry, error) {
	if t.fsys == nil {
		return os.ReadDir(name)
	}
	at, err := t.real(name)
	if err != nil {
		return nil, err
	}
	return fs.ReadDir(t.fsys, at)
}

// ReadFile implements compose.Tree.
func (t *tree) ReadFile(name string) ([]byte, error) {
	data, err := t.peek(name)
	t.load(name).Needed = true
	return data, err
}

// peek reads a file that may turn out not to be needed.
func (t *tree) peek(name string) ([]byte, error) {
	c := t.load(name)
	c.listed = true
	return c.plain, c.err
}

func (t *tree) isNeeded(name string) bool {
	c := t.files[t.abs(name)]
	return c != nil && c.Needed
}

func (t *tree) load(name string) *content {
	abs := t.abs(name)
	if c := t.files[abs]; c != nil {
		return c
	}
	c := &content{File: File{Name: t.short(abs)}}
	t.files[abs] = c
	if c.Data, c.Mode, c.err = t.stored(name); c.err == nil {
		c.plain, c.err = t.open(t.short(name), c.Data)
		c.Encrypted = !bytes.Equal(c.plain, c.Data)
	}
	return c
}

// stored returns a file as it is.
func (t *tree) stored(name string) (data []byte, mode fs.FileMode, err error) {
	info, err := t.stat(name)
	switch {
	case err != nil:
		return nil, 0, err
	case info.IsDir():
		return nil, 0, errors.New("is a directory")
	case t.fsys != nil && !info.Mode().IsRegular(): // a pipe would block the node
		return nil, 0, errors.New("is not a regular file")
	case info.Size() > maxFile:
		return nil, 0, errTooLarge
	}
	var f fs.File
	if t.fsys == nil {
		f, err = os.Open(name)
	} else if name, err = t.real(name); err == nil {
		f, err = t.fsys.Open(name)
	}
	if err != nil {
		return nil, 0, err
	}
	defer func() { _ = f.Close() }()
	data, err = t.readAll(f)
	return data, osfile.ModeFromWindows(info.Mode()).Perm(), err
}

func (t *tree) readAll(r io.Reader) ([]byte, error) {
	if t.total > maxTotal {
		return nil, fmt.Errorf("is not read, since the other files have more than %s", meta.Bytes(maxTotal))
	}
	data, err := io.ReadAll(io.LimitReader(r, maxFile+1))
	if t.total += len(data); len(data) > maxFile {
		return nil, errTooLarge
	}
	return data, err
}

func (t *tree) readStream(name string, r io.Reader) ([]byte, error) {
	data, err := t.readAll(r)
	if err != nil {
		return nil, err
	}
	return t.open(name, data)
}

func (t *tree) open(name string, data []byte) ([]byte, error) {
	if t.decrypt == nil {
		return data, nil
	}
	return t.decrypt(name, data)
}

// record returns the files that were read, and the names that were looked for.
func (t *tree) record() (files []File, visited []string) {
	for _, name := range meta.SortedKeys(t.files) {
		if c := t.files[name]; c.listed && c.err == nil {
			files = append(files, c.File)
		}
	}
	return files, meta.SortedKeys(t.visited)
}

// hide removes the virtual top directory from a message.
func (t *tree) hide(message string) string {
	if t.fsys == nil {
		return message
	}
	return strings.ReplaceAll(message, t.root+string(filepath.Separator), "")
}

func (t *tree) tidy(all []manifest.Problem) {
	for i := range all {
		all[i].File, all[i].Reason = t.hide(all[i].File), t.hide(all[i].Reason)
	}
}

func (t *tree) tidyError(err error) error {
	if all := (*manifest.Problems)(nil); errors.As(err, &all) {
		t.tidy(all.List)
	}
	return err
}

// beside returns the file that a path in another file names.
func beside(file, name string) string {
	if name = filepath.FromSlash(name); filepath.IsAbs(name) {
		return name
	}
	return filepath.Join(filepath.Dir(file), name)
}

// hasName reports whether the last part of a path is one of some names.
func hasName(name string, among []string) bool { return slices.Contains(among, filepath.Base(name)) }
