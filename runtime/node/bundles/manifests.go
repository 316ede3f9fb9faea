package bundles

import (
	"context"
	"fmt"
	"io"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/bundle"
	"warren.io/warren/runtime/loader"
	"warren.io/warren/runtime/sops"
)

// manifests reads the manifests, which come first. Errors name their files.
func (x *operation) manifests(ctx context.Context) ([]meta.Object, error) {
	files, err := x.readFiles()
	if err != nil || len(files) == 0 { // it may have only images
		return nil, err
	}
	t := x.in.Tree
	if t == nil {
		t = &bundle.Tree{}
		for _, f := range files {
			t.Paths = append(t.Paths, f.Name)
		}
	}
	o := loader.Options{FS: loader.InMemory(files), Name: t.Name, Recursive: t.Recursive, Project: t.Project, Profiles: t.Profiles,
		EnvFiles: t.EnvFiles, Most: v1.MaxSetObjects}
	key := x.source.Spec.Decryption.Secret
	read, err := sops.WithSecret(ctx, x.Store, key, "spec.decryption.secret of the Bundle").Load(ctx, o, t.Paths...)
	if err == nil {
		err = sops.CheckOwnKey(ctx, x.Store, x.source.Key(), key, read)
	}
	x.files = read.Listing
	return read.Objects(), err
}

func (x *operation) readFiles() (all []loader.File, err error) {
	total := int64(0)
	for _, f := range x.in.Files {
		if !f.IsManifest() {
			break
		}
		if total += f.Size; f.Size > loader.MaxFile || total > loader.MaxTotal {
			return nil, fmt.Errorf("%s is too large: a file may have %s, and all of them %s", f.Name, meta.Bytes(loader.MaxFile),
				meta.Bytes(loader.MaxTotal))
		}
		_, r, err := x.in.Next()
		if err != nil {
			return nil, err
		}
		data, err := io.ReadAll(r)
		if err != nil {
			return nil, err
		}
		all = append(all, loader.File{Name: strings.TrimPrefix(f.Name, bundle.Manifests), Mode: f.Mode, Data: data})
	}
	return all, nil
}
