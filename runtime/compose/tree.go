package compose

import (
	"io/fs"
	"os"
	"path/filepath"
)

// Tree has the files beside Compose files. Nothing in this package reads files in another way: on a node the tree is a commit or a bundle,
// and the files of the machine must stay out of reach.
//
// Names are paths as package filepath takes them, either relative or below what Abs returns. Stat, ReadFile and ReadDir follow links. For
// a name outside of the tree they return an error that is not fs.ErrNotExist.
type Tree interface {
	// Abs returns the absolute form of a name.
	Abs(name string) (string, error)
	// Stat describes a file as ReadFile returns it. The files of a commit have the mode 0644 or 0755, and no owner.
	Stat(name string) (fs.FileInfo, error)
	// ReadFile returns the content of a file, decrypted if necessary.
	ReadFile(name string) ([]byte, error)
	// ReadDir returns the entries of a directory, sorted by name. Use Stat to describe them.
	ReadDir(name string) ([]fs.DirEntry, error)
}

// Decrypted is the result of Stat for a file that is encrypted in the tree.
type Decrypted struct {
	fs.FileInfo
	// Length is the size of the decrypted content.
	Length int64
}

// Size implements fs.FileInfo.
func (d Decrypted) Size() int64 { return d.Length }

// PrivateKey is the result of Stat for a file that has or may have a private key or a password, whatever its mode says:
// git does not keep that, and a browser does not tell it.
type PrivateKey struct{ fs.FileInfo }

// isSecret reports whether a file belongs into a Secret: it is encrypted, has a private key, or others cannot read it.
func isSecret(info fs.FileInfo) bool {
	_, decrypted := info.(Decrypted)
	_, key := info.(PrivateKey)
	return decrypted || key || info.Mode()&0o004 == 0
}

// LocalTree has the files of this machine.
type LocalTree struct{}

// Abs implements Tree.
func (LocalTree) Abs(name string) (string, error) { return filepath.Abs(name) }

// Stat implements Tree.
func (LocalTree) Stat(name string) (fs.FileInfo, error) { return os.Stat(name) }

// ReadFile implements Tree.
func (LocalTree) ReadFile(name string) ([]byte, error) { return os.ReadFile(name) }

// ReadDir implements Tree.
func (LocalTree) ReadDir(name string) ([]fs.DirEntry, error) { return os.ReadDir(name) }
