package sops

import (
	"context"
	"errors"
	"fmt"
	"maps"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/encryption"
	"warren.io/warren/runtime/kubernetes"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/manifest/loader"
	"warren.io/warren/runtime/store"
)

// Release 0.2.1 took encrypted values literally, with their $$ and comments, and a database may have been created with
// such a password. Only the stored Secret tells whether a site has one.

// checkMisread refuses files that would change a value only because they are now read correctly.
func (d *Decrypter) checkMisread(ctx context.Context, r *loader.Result, s loader.Site) error {
	suspects := map[int]v1.Values{} // by the index of the document
	for i, o := range r.Objects() {
		if values := d.misreadValues(r, o); len(values) > 0 {
			suspects[i] = values
		}
	}
	if s.Connect == nil || len(suspects) == 0 {
		return nil
	}
	site, err := s.Connect()
	if err != nil {
		return err
	}
	named, _, err := kubernetes.KeepNames(ctx, site, r.Objects())
	if err != nil {
		return err
	}
	var problems []manifest.Problem
	for i, doc := range r.Documents {
		if suspects[i] == nil {
			continue
		}
		doc.Object = named[i]
		keys, err := d.storedAmong(ctx, site, doc.Object, suspects[i])
		if err != nil {
			return fmt.Errorf("cannot compare the files with the site: %w", err)
		}
		if len(keys) > 0 {
			problems = append(problems, problemOf(doc, "%s would change, since the site has a misread value; to keep or "+
				`correct it, see "Misread values" in warrenctl help repository`, manifest.Enumerate(keys)))
		}
	}
	return errorOf(problems)
}

// misreadValues returns the other readings of the values or variables of an object, where those differ.
func (d *Decrypter) misreadValues(r *loader.Result, o meta.Object) v1.Values {
	all := v1.Values{}
	for key, text := range d.literal[o.Key()] {
		all[key] = []byte(text)
	}
	for key, masked := range r.MisreadValues(o) {
		if text, err := d.expand(string(masked)); err == nil { // otherwise no site can have got it
			all[key] = []byte(text)
		}
	}
	if len(all) == 0 {
		return nil
	}
	correct := valuesOf(o)
	for key, value := range clearValues(o) {
		correct[key] = string(value)
	}
	maps.DeleteFunc(all, func(key string, value []byte) bool { return isSameContent(string(value), correct[key]) })
	return all
}

// clearValues returns the values of a Config, or the variables of a workload.
func clearValues(o meta.Object) v1.Values {
	all := v1.Values{}
	if _, ok := o.(*v1.Config); ok {
		all, _ = v1.ValuesOf(o) // only a Secret can fail
	} else if t := v1.TemplateOf(o); t != nil {
		for v := range t.AllEnv() {
			all[v.Name] = []byte(v.Value)
		}
	}
	return all
}

// storedAmong returns the keys of those values that the site has in an object.
func (d *Decrypter) storedAmong(
	ctx context.Context, site store.Store, o meta.Object, values v1.Values,
) ([]string, error) {
	stored, err := site.Get(ctx, o.Key())
	if errors.Is(err, store.ErrNotFound) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	has, isSecret := stored.(*v1.Secret)
	if !isSecret {
		return sharedKeys(clearValues(stored), values), nil
	}
	if has.Spec.Content.Locked && d.onNode {
		return nil, encryption.ErrLocked
	}
	content, _ := v1.ValuesOf(has) // the files may replace a damaged one
	if !d.onNode {                 // a client sees only digests
		probe := meta.New[v1.Secret](o.Key().Name)
		probe.Metadata, probe.Spec.Data.Values = *o.Clone().Meta(), values
		preview, err := store.Preview(ctx, site, probe)
		if err != nil {
			return nil, err
		}
		content, values = digestsOf(has), digestsOf(preview.(*v1.Secret))
	}
	return sharedKeys(content, values), nil
}

// sharedKeys returns the keys of those values that are in content, too.
func sharedKeys(content, values v1.Values) (keys []string) {
	for _, key := range meta.SortedKeys(values) {
		if value, exists := content[key]; exists && isSameContent(string(value), string(values[key])) {
			keys = append(keys, key)
		}
	}
	return keys
}

func digestsOf(s *v1.Secret) v1.Values {
	all := v1.Values{}
	for _, key := range s.Spec.Keys {
		all[key.Name] = []byte(key.Digest)
	}
	return all
}
