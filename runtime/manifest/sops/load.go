package sops

import (
	"context"
	"errors"
	"fmt"
	"path"
	"reflect"
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
	"warren.io/warren/runtime/compose"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/manifest/loader"
)

// Mask implements loader.Decrypter.
func (d *Decrypter) Mask(name string, data []byte) ([]byte, error) {
	masked, err := d.mask(name, data)
	if err != nil {
		d.closed = append(d.closed, manifest.Problem{File: name, Problem: meta.Problem{Reason: err.Error()}})
		return nil, errors.New(err.Error()) // a key that does not exist must not pass for an optional file that does not
	}
	return masked, nil
}

// Reveal implements loader.Decrypter.
func (d *Decrypter) Reveal(ctx context.Context, r *loader.Result, site loader.Site, err error) error {
	d.literal = map[meta.Key]map[string]string{}
	if err != nil && len(d.closed) > 0 && ctx.Err() == nil {
		// Other mistakes may follow from these, such as variables that are not set, and would hide them.
		return explained{err: errorOf(d.closed), cause: d.keysErr}
	}
	if err == nil {
		err = checkCiphertext(r.Documents)
	}
	if len(d.files) > 0 {
		r.Converted = true
		for i, w := range r.Warnings {
			r.Warnings[i].Reason = d.Describe(w.Reason)
		}
		if err == nil {
			err = d.complete(ctx, r)
		} else {
			err = d.Explain(err)
		}
	}
	if err != nil {
		return d.withFormatHint(err)
	}
	return d.checkMisread(ctx, r, site)
}

// CheckBuild implements loader.Decrypter. In place of an encrypted value, the builder would get a token.
func (d *Decrypter) CheckBuild(b compose.Build) []manifest.Problem {
	_, h, found := d.search(reflect.ValueOf(b), "")
	if !found {
		return nil
	}
	return []manifest.Problem{{Object: "Service/" + b.Service, Problem: meta.Problem{Reason: "its build needs the encrypted " + h.origin +
		", and nothing is decrypted for a builder; set that variable in your shell, or leave it in the clear"}}}
}

// complete gives objects with tokens their values.
func (d *Decrypter) complete(ctx context.Context, r *loader.Result) error {
	added, err := d.replaceTokens(r)
	if err != nil || d.keys == nil {
		return err
	}
	return d.matchPlain(ctx, r, added)
}

// replaceTokens returns the Secrets to which variables have moved, by the key of their service.
func (d *Decrypter) replaceTokens(r *loader.Result) (map[meta.Key]meta.Object, error) {
	docs, added, err := d.revealAll(r.Documents)
	if err != nil {
		return nil, err
	}
	r.Documents = docs
	if r.Project != nil {
		for _, o := range slices.Clone(r.Project.Objects) {
			if secret := added[o.Key()]; secret != nil {
				r.Project.Objects = append(r.Project.Objects, secret)
			}
		}
	}
	return added, nil
}

// withFormatHint points out a file like .env.prod, which SOPS encrypts as a whole, so that it has no variables.
func (d *Decrypter) withFormatHint(err error) error {
	files := d.origins(func(h hidden) bool { return h.isFile && strings.Contains(path.Base(h.origin), "env") })
	if files == "" {
		return err
	}
	return explained{err: err, hint: "\ntry: if " + files + " has variables, encrypt it with " +
		"--input-type dotenv --output-type dotenv"}
}

// ciphertextLine matches a single line with an encrypted value. A longer text may be a file for a task that has the key.
var ciphertextLine = meta.Pattern(`^[^\n{]*ENC\[AES256_GCM,data:[^,]*,iv:[^,]+,tag:[^,]+,type:[a-z]+\].*\n?$`)

// checkCiphertext refuses an encrypted value that was copied out of its file, and would itself become the password.
func checkCiphertext(docs []manifest.Document) error {
	var problems []manifest.Problem
	for _, doc := range docs {
		values := valuesOf(doc.Object)
		for _, c := range containersOf(doc.Object) {
			for _, v := range c.env {
				values[c.prefix+v.Name] = v.Value
			}
		}
		for _, name := range meta.SortedKeys(values) {
			if strings.Contains(values[name], "ENC[") && ciphertextLine().MatchString(values[name]) {
				problems = append(problems, problemOf(doc, "%s has a value that SOPS has encrypted, but was quoted "+
					"or copied from another file; write the plain value, and encrypt the file with sops", name))
			}
		}
	}
	return errorOf(problems)
}

func problemOf(doc manifest.Document, format string, args ...any) manifest.Problem {
	return manifest.Problem{File: doc.File, Line: doc.Line, Object: doc.Object.Key().String(),
		Problem: meta.Problem{Reason: fmt.Sprintf(format, args...)}}
}

// errorOf returns nil if there are no problems.
func errorOf(all []manifest.Problem) error {
	if len(all) == 0 {
		return nil
	}
	shown := min(len(all), manifest.MaxShown)
	return &manifest.Problems{List: all[:shown], More: len(all) - shown}
}
