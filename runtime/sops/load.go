package sops

import (
	"context"
	"errors"
	"slices"

	"warren.io/warren/apis/meta"
	"warren.io/warren/runtime/loader"
	"warren.io/warren/runtime/manifest"
)

// Load is loader.Load for a tree that may have encrypted files. It sets Options.Decrypt.
func (d *Decrypter) Load(ctx context.Context, o loader.Options, paths ...string) (*loader.Result, error) {
	var closed []manifest.Problem
	o.Decrypt = func(name string, data []byte) ([]byte, error) {
		masked, err := d.mask(name, data)
		if err != nil {
			closed = append(closed, manifest.Problem{File: name, Problem: meta.Problem{Reason: err.Error()}})
			return nil, errors.New(err.Error()) // a key that does not exist must not pass for an optional file that does not
		}
		return masked, nil
	}
	r, err := loader.Load(ctx, o, paths...)
	if err != nil && len(closed) > 0 && ctx.Err() == nil {
		// Other mistakes may follow from these, such as variables that are not set, and would hide them.
		shown := min(len(closed), manifest.MaxShown)
		return r, explained{err: &manifest.Problems{List: closed[:shown], More: len(closed) - shown}, cause: d.keysErr}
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
