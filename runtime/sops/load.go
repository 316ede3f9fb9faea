package sops

import (
	"context"
	"slices"

	"warren.io/warren/apis/meta"
	"warren.io/warren/runtime/loader"
)

// Load is loader.Load for a tree that may have encrypted files. It sets Options.Decrypt.
func (d *Decrypter) Load(ctx context.Context, o loader.Options, paths ...string) (*loader.Result, error) {
	o.Decrypt = d.mask
	r, err := loader.Load(ctx, o, paths...)
	if err != nil && d.keysErr != nil { // the loader keeps only its text, but it may be one that passes
		return r, explained{err: err, cause: d.keysErr}
	} else if len(d.files) == 0 {
		return r, err
	}
	r.Converted = true
	for i, w := range r.Warnings {
		r.Warnings[i].Reason = d.describe(w.Reason)
	}
	if err != nil {
		return r, d.explain(err)
	}
	var added map[meta.Key]meta.Object
	if r.Documents, added, err = d.revealAll(r.Documents); err == nil && r.Project != nil {
		for _, o := range slices.Clone(r.Project.Objects) {
			if secret := added[o.Key()]; secret != nil {
				r.Project.Objects = append(r.Project.Objects, secret)
			}
		}
	}
	return r, err
}
