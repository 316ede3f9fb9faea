// Package bundle reads and writes bundles: signed files with the manifests and images of a site without a network.
//
// A bundle is a tar archive. It begins with the index, which lists all other files with size and digest, followed by a signature of
// the index as made by ssh-keygen -Y sign, the manifests, and the images as an OCI layout that other tools can read, too. It is read
// sequentially, since it may be on a slow USB stick, and each file is checked against the index before it is used.
package bundle

import (
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"strings"
	"time"

	"warren.io/warren/apis/meta"
)

// Index describes a bundle.
type Index struct {
	Format int    `json:"format"`
	Name   string `json:"name"`
	// Number grows with each bundle of a name. A cluster only accepts a greater number than that of its current bundle.
	Number int64     `json:"number"`
	Made   time.Time `json:"made"`
	// Cluster is the ID of the only cluster that may use the bundle, or "".
	Cluster string `json:"cluster,omitempty"`
	// Prune removes objects that the previous bundle contained and this one does not.
	Prune bool `json:"prune,omitempty"`
	// Files are all other files, in order.
	Files []File `json:"files"`
	// There are image layers that the bundle omits, since the site has them.
	There []File `json:"there,omitempty"`
	// Deltas are those Files that stand for a layer.
	Deltas []Delta `json:"deltas,omitempty"`
	// Tree says how to read the files below Manifests. If it is nil, each of them is a manifest of Warren.
	Tree *Tree `json:"tree,omitempty"`
}

// Tree has the arguments with which warrenctl apply would read the files of a bundle. Names are relative to Manifests.
type Tree struct {
	// Name is what the directory with all files was called.
	Name string `json:"name"`
	// Paths are the files and directories to read, Recursive includes subdirectories.
	Paths     []string `json:"paths"`
	Recursive bool     `json:"recursive,omitempty"`
	// Project, Profiles and EnvFiles are for Compose.
	Project  string   `json:"project,omitempty"`
	Profiles []string `json:"profiles,omitempty"`
	EnvFiles []string `json:"envFiles,omitempty"`
}

// File is a file in a bundle.
type File struct {
	Name   string `json:"name"`
	Size   int64  `json:"size"`
	SHA256 string `json:"sha256"`
	// Mode has the permissions of a file in a Tree.
	Mode fs.FileMode `json:"mode,omitempty"`
}

// Names of files in a bundle.
const (
	IndexName     = "bundle.json"
	SignatureName = "bundle.json.sig"
	// Manifests is the directory of the manifests, Blobs that of the image contents.
	Manifests = "manifests/"
	Blobs     = "blobs/sha256/"
	// Layout and Images complete the OCI layout.
	Layout = "oci-layout"
	Images = "index.json"
)

// Namespace is the namespace of the signatures: ssh-keygen -Y verify -n warren-bundle.
const Namespace = "warren-bundle"

// Extension is the file name extension of bundles.
const Extension = ".bundle"

const (
	format       = 3 // with Deltas
	treeFormat   = 2
	firstFormat  = 1
	maxIndex     = 4 << 20 // bytes that are read before the signature is checked
	maxSignature = 64 << 10
)

// Errors while reading. Use errors.Is.
var (
	// ErrNotBundle means that the file is not a bundle.
	ErrNotBundle = errors.New("is not a bundle")
	// ErrTruncated means that the file ends too early.
	ErrTruncated = errors.New("the bundle is truncated: it was not copied completely")
	// ErrModified means that the content does not match the signature.
	ErrModified = errors.New("the bundle was changed after it was signed, or is damaged")
)

// IsManifest reports whether the file is a manifest.
func (f File) IsManifest() bool { return strings.HasPrefix(f.Name, Manifests) }

// Size returns the total size of the files in bytes.
func (x *Index) Size() (n int64) {
	for _, f := range x.Files {
		n += f.Size
	}
	return n
}

// check checks the format of an index.
func (x *Index) check() error {
	if x.Format > format {
		return fmt.Errorf("the bundle has format %d, and this warren supports formats up to %d: it is older than the one that made the bundle", x.Format, format)
	}
	if x.Format < 1 || x.Number < 1 || meta.CheckName(x.Name) != "" {
		return fmt.Errorf("%w: its index has no format, name or number", ErrNotBundle)
	}
	seen, manifests := map[string]bool{}, true
	for _, f := range x.Files {
		if seen[f.Name] || f.Size < 0 || !isDigest(f.SHA256) || !known(f) || f.IsManifest() && !manifests {
			return fmt.Errorf("%w: its index has a file %q that does not belong there", ErrNotBundle, f.Name)
		}
		seen[f.Name], manifests = true, f.IsManifest()
	}
	for _, f := range x.There {
		if !isDigest(f.SHA256) || f.Name != Blobs+f.SHA256 {
			return fmt.Errorf("%w: its index has a layer %q with an invalid name", ErrNotBundle, f.Name)
		}
	}
	return x.checkDeltas()
}

func known(f File) bool {
	switch {
	case f.IsManifest():
		return path.Clean(f.Name) == f.Name && len(f.Name) > len(Manifests) && !strings.Contains(f.Name, "/../")
	case strings.HasPrefix(f.Name, Blobs):
		return f.Name == Blobs+f.SHA256
	}
	return f.Name == Layout || f.Name == Images
}

func isDigest(text string) bool {
	sum, err := hex.DecodeString(text)
	return err == nil && len(sum) == 32 && strings.ToLower(text) == text
}
