package ctl

import (
	"context"
	"errors"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/bundle"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/manifest/loader"
	"warren.io/warren/runtime/manifest/sops"
	"warren.io/warren/runtime/store"
)

// Upload is what a browser has sent for apply. The machine that runs the verb is not its sender's.
type Upload struct {
	// Files are all that exist, and Tree says how to read them, in place of the flags.
	Files []loader.File
	Tree  bundle.Tree
	// Values are the only variables beside those in the files.
	Values map[string]string
	// Review sees each plan before its commit, with the services that restart for a newer image. An error refuses it.
	Review func(plan manifest.Plan, restarts []meta.Key) error
	// Documents are set once the files have been read.
	Documents []manifest.Document
}

var errNoKeys = errors.New("the page has no keys for SOPS; apply encrypted files with warrenctl, or from git")

// loading lets one upload be read at a time, since the YAML of a large one takes a hundred times its size.
var loading = make(chan struct{}, 1)

// load reads the files as a node reads a bundle: from memory, and without this machine's files, variables and keys.
func (u *Upload) load(ctx context.Context, connect func() (store.Store, error)) (*loader.Result, error) {
	select {
	case loading <- struct{}{}:
		defer func() { <-loading }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	o := loader.BundleOptions(&u.Tree, u.Files)
	o.Values, o.MostBytes, o.ModesUnknown = u.Values, store.MaxCommit, true
	o.Decrypter = sops.NewDecrypter(func() (sops.Keys, error) { return sops.Keys{}, errNoKeys })
	o.Site.Connect = connect
	read, err := loader.Load(ctx, o, u.Tree.Paths...)
	if err != nil {
		return nil, err
	}
	u.Documents = read.Documents
	for _, o := range read.Objects() {
		if v, ok := o.(*v1.Volume); ok && read.Project != nil { // apply would remove the mark with the same files
			delete(v.Metadata.Annotations, manifest.AnnotationProject)
		}
	}
	return read, nil
}
