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

// Load is loader.Load for a tree that may have encrypted files. It sets Options.Decrypt.
func (d *Decrypter) Load(ctx context.Context, o loader.Options, paths ...string) (*loader.Result, error) {
	d.literal = map[meta.Key]map[string]string{}
	var closed []manifest.Problem
	o.Decrypt = func(name string, data []byte) ([]byte, error) {
		masked, err := d.mask(name, data)
		if err != nil {
			closed = append(closed, manifest.Problem{File: name, Problem: meta.Problem{Reason: err.Error()}})
			return nil, errors.New(err.Error()) // a key that does not exist must not pass for an optional file that does not
		}
		return masked, nil
	}
	var errSite func() error
	o.Deployed, errSite = d.site().Volumes(ctx)
	r, err := loader.Load(ctx, o, paths...)
	if err == nil {
		err = errSite()
	}
	if err != nil && len(closed) > 0 && ctx.Err() == nil {
		// Other mistakes may follow from these, such as variables that are not set, and would hide them.
		return r, explained{err: errorOf(closed), cause: d.keysErr}
	}
	if err == nil {
		err = checkCiphertext(r.Documents)
	}
	if len(d.files) > 0 {
		r.Converted = true
		for i, w := range r.Warnings {
			r.Warnings[i].Reason = d.describe(w.Reason)
		}
		if err == nil {
			err = d.complete(ctx, r)
		} else {
			err = d.explain(err)
		}
	}
	if err != nil {
		r.Documents = nil
		return r, d.withFormatHint(err)
	}
	if err = d.checkMisread(ctx, r); err == nil {
		err = r.FitToSite(ctx, d.site())
	}
	if err == nil {
		err = d.keepUnmarked(r)
	}
	if err == nil {
		err = r.HideValues(ctx, d.site()) // those of the env files that are not encrypted
	}
	if err != nil {
		r.Documents = nil
		return r, err
	}
	d.dropGranted(ctx, r)
	r.CheckBuilds(d.checkBuild)
	return r, nil
}

// checkBuild refuses a build with an encrypted value, in whose place the builder would get a token.
func (d *Decrypter) checkBuild(b compose.Build) []manifest.Problem {
	_, h, found := d.search(reflect.ValueOf(b), "")
	if !found {
		return nil
	}
	return []manifest.Problem{{Object: "Service/" + b.Service, Problem: meta.Problem{Reason: "its build needs the encrypted " + h.origin +
		", and nothing is decrypted for a builder; set that variable in your shell, or leave it in the clear"}}}
}

// dropGranted removes the warnings that ask for what the site gives already.
func (d *Decrypter) dropGranted(ctx context.Context, r *loader.Result) {
	for _, w := range r.Warnings {
		if w.Asks != (manifest.Grant{}) {
			r.Asked = append(r.Asked, w.Asks)
		}
	}
	if d.connect == nil || len(r.Asked) == 0 {
		return
	}
	site, err := d.connect()
	if err != nil { // applying reports that
		return
	}
	state, objects := manifest.StateOf(ctx, site), r.Objects()
	r.Warnings = slices.DeleteFunc(r.Warnings, func(w manifest.Problem) bool { return w.Asks.IsGiven(state, objects) })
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
