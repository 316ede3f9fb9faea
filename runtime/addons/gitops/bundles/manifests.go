package bundles

import (
	"context"

	"warren.io/warren/apis/meta"
	"warren.io/warren/runtime/manifest/loader"
	"warren.io/warren/runtime/manifest/sops"
)

// manifests reads the manifests, which come first. Errors name their files.
func (x *operation) manifests(ctx context.Context) ([]meta.Object, error) {
	o, paths, err := loader.ReadBundle(x.in)
	if err != nil || len(paths) == 0 {
		return nil, err
	}
	key := x.source.Spec.Decryption.Secret
	o.Decrypter, o.Site = sops.WithSecret(ctx, x.Store, key, "spec.decryption.secret of the Bundle"), loader.SiteIn(x.Store)
	read, err := loader.Load(ctx, o, paths...)
	if err == nil {
		err = sops.CheckOwnKey(ctx, x.Store, x.source.Key(), key, read)
	}
	x.files = read.Listing
	return read.Objects(), err
}
