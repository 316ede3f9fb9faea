package sops

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/manifest/loader"
)

// matchPlain gives the Secrets the values that the decrypted files yield, and refuses any other difference from those.
// added are the Secrets to which variables have moved, by the key of their service.
func (d *Decrypter) matchPlain(ctx context.Context, r *loader.Result, added map[meta.Key]meta.Object) error {
	objects, err := d.loadPlain(ctx, r)
	if err != nil {
		return cmp.Or(ctx.Err(), err)
	}
	if len(objects)+len(added) != len(r.Documents) {
		return errors.New("an encrypted value decides which objects there are\n" + hint)
	}
	plain := map[meta.Key]meta.Object{}
	for _, o := range objects {
		plain[o.Key()] = o
	}
	for _, o := range r.Objects() {
		if secret := added[o.Key()]; secret != nil && plain[o.Key()] != nil {
			plain[secret.Key()] = moveEnvLike(o, plain[o.Key()], secret.Key().Name)
		}
	}
	var problems []manifest.Problem
	for _, doc := range r.Documents {
		want := plain[doc.Object.Key()]
		dropLikeMasked(want, doc.Object)
		if !hasSameShape(doc.Object, want) {
			problems = append(problems, problemOf(doc, "an encrypted value decides more than a value of a Secret, "+
				"as with ${NAME:+text} or $(NAME), or is too large for one: warrenctl help secrets"))
		} else if s, ok := doc.Object.(*v1.Secret); ok {
			if err := d.fill(&want.(*v1.Secret).Spec); err != nil { // the tokens of untyped files
				return err
			}
			d.literal[s.Key()] = valuesOf(s)
			setValues(s, valuesOf(want))
		}
	}
	return errorOf(problems)
}

// loadPlain returns the objects of the decrypted files. The loader's messages may quote values, so none is passed on.
func (d *Decrypter) loadPlain(ctx context.Context, masked *loader.Result) ([]meta.Object, error) {
	reload := func(text func(opened) []byte) (*loader.Result, error) {
		return masked.Reload(ctx, func(content []byte) []byte {
			if f, ok := d.files[string(content)]; ok {
				return text(f)
			}
			return content
		})
	}
	r, err := reload(func(f opened) []byte { return f.exact })
	if err != nil { // an encrypted number needs no quotes in stringData
		r, err = reload(func(f opened) []byte { return f.untyped })
	}
	// Compose only warns of a variable that is not set, but here it is most likely the rest of a password.
	if err == nil && countUnset(r.Warnings) <= countUnset(masked.Warnings) {
		return r.Objects(), nil
	}
	message := "the files are not valid once they are decrypted; the reason could show a secret"
	suspects := d.origins(func(h hidden) bool { return !h.isFile && strings.ContainsAny(h.plain, `$"'`) })
	if suspects != "" {
		message += "; check the quotes and $ in " + suspects
	}
	return nil, errors.New(message + "\ntry: sops decrypt them in a copy, and read that with warrenctl convert")
}

// countUnset counts the warnings that are about a variable.
func countUnset(warnings []manifest.Problem) (n int) {
	for _, w := range warnings {
		if strings.HasPrefix(w.Reason, "$") {
			n++
		}
	}
	return n
}

// origins says where some of the encrypted values are from. It returns "" if there are none.
func (d *Decrypter) origins(match func(hidden) bool) string {
	found := map[string]bool{}
	for _, h := range d.hidden {
		if match(h) {
			found[h.origin] = true
		}
	}
	if len(found) == 0 {
		return ""
	}
	return manifest.Enumerate(meta.SortedKeys(found))
}

// container has the variables of one container of a template.
type container struct {
	prefix  string // of its keys in a Secret
	env     v1.Env
	envFrom []v1.EnvSource
	expands bool
}

func containersOf(o meta.Object) []container {
	t := v1.TemplateOf(o)
	if t == nil {
		return nil
	}
	all := []container{{"", t.Env, t.EnvFrom, t.ExpandEnv}}
	for _, c := range slices.Concat(t.InitContainers, t.Sidecars) {
		all = append(all, container{c.Name + ".", c.Env, c.EnvFrom, c.ExpandEnv})
	}
	return all
}

// value returns what a task gets for the variable at an index. known is false if only its node can tell.
func (c container) value(i int) (value string, known bool) {
	if !c.expands {
		return c.env[i].Value, true
	}
	known = true
	value = v1.ExpandEnv(c.env[i].Value, func(name string) (string, bool) {
		if len(c.envFrom) > 0 || slices.ContainsFunc(c.env[:i], func(v v1.EnvVar) bool { return v.Name == name }) {
			known = false
		}
		return "", false
	})
	return value, known
}

// moveEnvLike moves those variables of plain to a new Secret that model takes from a Secret of this name.
func moveEnvLike(model, plain meta.Object, name string) *v1.Secret {
	secret := meta.New[v1.Secret](name)
	models, containers := containersOf(model), containersOf(plain)
	for n := range min(len(models), len(containers)) {
		c := containers[n]
		for i := range min(len(models[n].env), len(c.env)) {
			v := models[n].env[i]
			hasMoved := v.Secret == name && c.env[i].Secret == "" && c.env[i].Name == v.Name
			if value, known := c.value(i); hasMoved && known {
				secret.Spec.Put(v.Key, []byte(value))
				c.env[i] = v
			}
		}
	}
	return secret
}

// hasSameShape reports whether two objects are equal, or are Secrets with the same keys. plain may be nil.
func hasSameShape(o, plain meta.Object) bool {
	if plain == nil {
		return false
	}
	if _, ok := o.(*v1.Secret); ok {
		return slices.Equal(meta.SortedKeys(valuesOf(o)), meta.SortedKeys(valuesOf(plain)))
	}
	got, errGot := meta.Encode(o)
	want, errWant := meta.Encode(plain)
	return errGot == nil && errWant == nil && bytes.Equal(got, want)
}

// valuesOf returns the values in the manifest of a Secret. Other objects have none.
func valuesOf(o meta.Object) map[string]string {
	values := map[string]string{}
	if s, ok := o.(*v1.Secret); ok {
		for key, data := range s.Spec.Data.Values {
			values[key] = string(data)
		}
		maps.Copy(values, s.Spec.StringData.Values)
	}
	return values
}

// setValues changes the values of a Secret.
func setValues(s *v1.Secret, values map[string]string) {
	earlier := valuesOf(s)
	for _, key := range meta.SortedKeys(values) {
		if isSameContent(earlier[key], values[key]) {
			continue
		}
		delete(s.Spec.Data.Values, key)
		delete(s.Spec.StringData.Values, key)
		s.Spec.Put(key, []byte(values[key]))
	}
}

// isSameContent ignores how an archive is compressed, which is no reason to replace tasks.
func isSameContent(a, b string) bool {
	if a == b {
		return true
	}
	content := uncompress([]byte(a))
	return content != "" && content == uncompress([]byte(b))
}
