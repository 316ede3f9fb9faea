package sops

import (
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/manifest"
)

// revealAll replaces the tokens in Secrets by their texts. The variables of a service that have such values move to a Secret of its
// own, which is added, and also returned by the key of the service. A token anywhere else is an error.
func (d *Decrypter) revealAll(docs []manifest.Document) ([]manifest.Document, map[meta.Key]meta.Object, error) {
	if err := d.checkSeeds(docs); err != nil {
		return nil, nil, err
	}
	taken, secrets := map[meta.Key]bool{}, map[meta.Key]meta.Object{}
	for _, doc := range docs {
		taken[doc.Object.Key()] = true
	}
	var out []manifest.Document
	var problems []error
	for _, doc := range docs {
		added, err := d.reveal(doc.Object)
		if added != nil && taken[added.Key()] {
			err = fmt.Errorf("its encrypted variables go to %s, which is already in the manifests; rename that", added.Key())
		}
		if err != nil {
			problems = append(problems, fmt.Errorf("%s: %s: %w", place(doc), doc.Object.Key(), err))
		} else if added != nil {
			out, secrets[doc.Object.Key()] = append(out, manifest.Document{Object: added, File: doc.File, Line: doc.Line}), added
		}
		out = append(out, doc)
	}
	if len(problems) > 0 {
		return nil, nil, fmt.Errorf("%w\n%s", errors.Join(problems[:min(len(problems), manifest.MaxShown)]...), hint)
	}
	return out, secrets, nil
}

func place(doc manifest.Document) string {
	if doc.Line == 0 {
		return doc.File
	}
	return fmt.Sprintf("%s:%d", doc.File, doc.Line)
}

func (d *Decrypter) reveal(o meta.Object) (added *v1.Secret, err error) {
	rest := o
	switch o := o.(type) {
	case *v1.Secret:
		err, rest = d.fill(&o.Spec), &v1.Secret{Metadata: o.Metadata}
	case *v1.Service, *v1.Job, *v1.CronJob:
		d.dropHiddenFromSocket(o)
		added, err = d.moveEnv(o)
	}
	if at, h, found := d.search(reflect.ValueOf(rest), ""); err == nil && found {
		err = fmt.Errorf("%s would show the encrypted %s to all users, and store it in the clear", strings.TrimPrefix(at, "."), h.origin)
	}
	return added, err
}

// fill replaces the tokens in the values of a Secret.
func (d *Decrypter) fill(s *v1.SecretSpec) error {
	for _, key := range meta.SortedKeys(s.Data.Values) {
		data, err := d.expand(string(s.Data.Values[key]))
		if err != nil {
			return fmt.Errorf("%s: %w", key, err)
		}
		s.Data.Values[key] = []byte(data)
	}
	for _, key := range meta.SortedKeys(s.StringData.Values) {
		data, err := d.expand(s.StringData.Values[key])
		if err != nil {
			return fmt.Errorf("%s: %w", key, err)
		}
		delete(s.StringData.Values, key)
		s.Put(key, []byte(data))
	}
	return nil
}

// expand returns what a value stands for: an archive, a whole file, a value in base64, or a text with values in it.
func (d *Decrypter) expand(s string) (string, error) {
	if d.keys == nil {
		return s, nil
	}
	if _, found := d.findInArchive([]byte(s)); found {
		data, err := d.expandArchive([]byte(s))
		return string(data), err
	}
	if plain, ok := d.files[s]; ok {
		return string(plain.literal), nil
	}
	if h, ok := d.findDecoded(s); ok {
		data, err := base64.StdEncoding.DecodeString(strings.Join(strings.Fields(h.plain), ""))
		if err != nil {
			return "", fmt.Errorf("the encrypted %s is not valid base64; text belongs in stringData", h.origin)
		}
		return string(data), nil
	}
	return tokenForm().ReplaceAllStringFunc(s, func(token string) string {
		if h, ok := d.hidden[token]; ok {
			return h.plain
		}
		return token
	}), nil
}

// moveEnv makes the variables with encrypted values refer to a new Secret. It returns nil if there are none.
func (d *Decrypter) moveEnv(o meta.Object) (*v1.Secret, error) {
	t, name := v1.TemplateOf(o), o.Key().Name
	if kind := o.Key().Kind; kind != v1.ServiceKind.Name {
		name += "." + strings.ToLower(kind)
	}
	secret, moved := meta.New[v1.Secret](envSecretName(name)), map[string]bool{}
	secret.Metadata.Labels = maps.Clone(o.Meta().Labels)
	envs := map[string]v1.Env{"": t.Env}
	for _, c := range slices.Concat(t.InitContainers, t.Sidecars) {
		envs[c.Name+"."] = c.Env
	}
	for _, prefix := range meta.SortedKeys(envs) {
		for i, v := range envs[prefix] {
			h, found := d.find(v.Value)
			if !found {
				continue
			}
			if strings.Contains(v.Value, "$(") || strings.Contains(v.Value, "$$") {
				if t.ExpandEnv || prefix != "" { // which is not done in the values of Secrets
					return nil, fmt.Errorf("variable %s has both $ and the encrypted %s; move the encrypted value to a separate variable", v.Name, h.origin)
				}
			}
			value, err := d.expand(v.Value)
			if err != nil {
				return nil, err
			}
			key := prefix + v.Name
			for moved[key] {
				key += "_"
			}
			secret.Spec.Put(key, []byte(value))
			moved[key], envs[prefix][i] = true, v1.EnvVar{Name: v.Name, Secret: secret.Metadata.Name, Key: key}
		}
	}
	if len(moved) == 0 {
		return nil, nil
	}
	return secret, nil
}

func envSecretName(service string) string {
	const suffix = ".sops"
	if len(service+suffix) > meta.MaxName {
		sum := sha256.Sum256([]byte(service))
		service = fmt.Sprintf("%s%x", service[:meta.MaxName-len(suffix)-8], sum[:4])
	}
	return service + suffix
}

// search returns the first field below a value that has a token.
func (d *Decrypter) search(v reflect.Value, at string) (where string, h hidden, found bool) {
	try := func(child reflect.Value, step string) {
		if !found {
			where, h, found = d.search(child, at+step)
		}
	}
	switch v.Kind() {
	case reflect.String:
		h, found = d.find(v.String())
		return at, h, found
	case reflect.Pointer, reflect.Interface:
		try(v.Elem(), "")
	case reflect.Struct:
		for i := range v.NumField() {
			name, _, _ := strings.Cut(v.Type().Field(i).Tag.Get("json"), ",")
			try(v.Field(i), strings.TrimSuffix("."+name, "."))
		}
	case reflect.Map:
		keys := v.MapKeys() // sorted, since a message that changes would be written to the status again and again
		slices.SortFunc(keys, func(a, b reflect.Value) int { return strings.Compare(a.String(), b.String()) })
		for _, key := range keys {
			try(key, "")
			try(v.MapIndex(key), "."+key.String())
		}
	case reflect.Slice:
		if v.Type().Elem().Kind() == reflect.Uint8 {
			if h, found = d.find(string(v.Bytes())); !found {
				h, found = d.findInArchive(v.Bytes())
			}
			return at, h, found
		}
		for i := range v.Len() {
			try(v.Index(i), fmt.Sprintf("[%d]", i))
		}
	default:
	}
	return where, h, found
}
