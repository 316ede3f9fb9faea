package sops

import (
	"context"

	"warren.io/warren/runtime/manifest/loader"
)

// Outline reads Compose files as compose.Outline does. An encrypted value is a token in the result, which Describe explains.
func (d *Decrypter) Outline(ctx context.Context, o loader.Options, paths ...string) (*loader.Result, error) {
	o.OnlyOutlines, o.Decrypt = true, d.mask
	r, err := loader.Load(ctx, o, paths...)
	if err != nil {
		return r, d.explain(err)
	}
	r.CheckBuilds(d.checkBuild)
	return r, nil
}

// Describe replaces the tokens in a text by where their values are from.
func (d *Decrypter) Describe(text string) string { return d.describe(text) }
