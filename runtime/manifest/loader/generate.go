package loader

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"unicode/utf8"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/internal/osfile"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/manifest/textfile"
)

// readFiles returns the files that another one names, by key. An entry is PATH, KEY=PATH, or a directory for the visible files in it.
func (l *loader) readFiles(file string, entries []string) (map[string][]byte, error) {
	all := map[string][]byte{}
	for _, entry := range entries {
		files, err := l.filesOf(file, entry)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", entry, osfile.Cause(err))
		}
		for _, key := range meta.SortedKeys(files) {
			if _, twice := all[key]; twice {
				return nil, fmt.Errorf("two files are called %s; write KEY=PATH for one of them", key)
			}
			if all[key], err = l.readToCopy(files[key]); err != nil {
				return nil, fmt.Errorf("%s: %w", files[key], osfile.Cause(err))
			}
		}
	}
	return all, nil
}

// filesOf returns the names of the files of an entry, by key.
func (l *loader) filesOf(file, entry string) (map[string]string, error) {
	key, name, hasKey := strings.Cut(entry, "=")
	if !hasKey {
		key, name = filepath.Base(entry), entry
	}
	if name = beside(file, name); hasKey || !l.tree.isDir(name) {
		return map[string]string{key: name}, nil
	}
	entries, err := l.tree.ReadDir(name)
	files := map[string]string{}
	for _, e := range entries {
		if at := filepath.Join(name, e.Name()); l.tree.isDir(at) && !strings.HasPrefix(e.Name(), ".") {
			return nil, fmt.Errorf("contains the directory %s, but a Config holds only files; name the files instead", e.Name())
		} else if !strings.HasPrefix(e.Name(), ".") {
			files[e.Name()] = at
		}
	}
	return files, err
}

// generator is an item of configMapGenerator or secretGenerator.
type generator struct {
	Name      string   `yaml:"name"`
	Namespace string   `yaml:"namespace"`
	Behavior  string   `yaml:"behavior"`
	Files     []string `yaml:"files"`
	Envs      []string `yaml:"envs"`
	Literals  []string `yaml:"literals"`
	// Type makes no difference here.
	Type    string           `yaml:"type"`
	Options generatorOptions `yaml:"options"`
}

// generatorOptions make no difference: names never get a suffix, since tasks are replaced when what they use changes.
type generatorOptions struct {
	DisableNameSuffixHash bool `yaml:"disableNameSuffixHash"`
}

// generated is the result of a generator.
type generated struct {
	file            string
	secret          bool
	name, namespace string
	values          map[string][]byte
	// earlier are the namespaces from which kustomizations have moved it.
	earlier []string
	// misread are values for another object of its name, which a site may have in this one. See noteMisdirected.
	misread v1.Values
}

// generatorValues returns the content of a generator.
func (l *loader) generatorValues(file string, g generator) (map[string][]byte, error) {
	if !slices.Contains([]string{"", "create", "merge", "replace"}, g.Behavior) {
		return nil, fmt.Errorf("behavior: %q is not allowed; write create, merge or replace", g.Behavior)
	}
	values, err := l.readFiles(file, g.Files)
	if err != nil {
		return nil, err
	}
	for _, name := range g.Envs {
		if err := l.readEnvs(beside(file, name), values); err != nil {
			return nil, fmt.Errorf("%s: %w", name, osfile.Cause(err))
		}
	}
	for i, literal := range g.Literals {
		key, value, ok := strings.Cut(literal, "=")
		if !ok {
			return nil, fmt.Errorf("literals[%d]: write KEY=VALUE", i)
		}
		if n := len(value); n > 1 && value[0] == value[n-1] && strings.ContainsAny(value[:1], `"'`) {
			value = value[1 : n-1]
		}
		values[key] = []byte(value)
	}
	return values, nil
}

// addGenerated runs a generator of a kustomization.
func (l *loader) addGenerated(y *layer, file string, g generator, secret bool) error {
	values, err := l.generatorValues(file, g)
	if err != nil {
		return err
	}
	if cmp.Or(g.Behavior, "create") == "create" {
		o := &generated{file: file, secret: secret, name: g.Name, namespace: g.Namespace, values: values}
		y.generated = append(y.generated, o)
		return nil
	}
	bases := y.basesOf(g, secret)
	switch {
	case len(bases) == 0:
		return errors.New("behavior: no base generates it in this namespace; to change a manifest, write a patch")
	case len(bases) > 1:
		return errors.New("behavior: more than one generator of a base has this name; add its namespace")
	case g.Behavior == "merge":
		maps.Copy(bases[0].values, values)
	default:
		bases[0].values = values
	}
	y.noteMisdirected(bases[0], values)
	return nil
}

// basesOf returns the objects that a generator may mean to change. Only if none is or was in its namespace, a
// missing namespace on either side matches any.
func (y *layer) basesOf(g generator, secret bool) []*generated {
	var exact, loose []*generated
	namespace := cmp.Or(g.Namespace, defaultNamespace)
	for _, o := range y.generated {
		switch {
		case o.secret != secret || o.name != g.Name:
		case cmp.Or(o.namespace, defaultNamespace) == namespace || slices.Contains(o.earlier, namespace):
			exact = append(exact, o)
		case o.namespace == "" || g.Namespace == "":
			loose = append(loose, o)
		}
	}
	if len(exact) > 0 {
		return exact
	}
	return loose
}

// readEnvs adds the lines of a file of envs. As in kustomize, and unlike in .env, all after the = is the value: quotes, $ and #, too.
func (l *loader) readEnvs(name string, values map[string][]byte) error {
	data, err := l.readToCopy(name)
	if err == nil {
		data, err = textfile.Decode(data)
	}
	if err != nil {
		return err
	}
	for i, line := range strings.Split(string(data), "\n") {
		if line = strings.TrimLeft(line, " \t"); line == "" || line[0] == '#' {
			continue
		}
		key, value, ok := strings.Cut(line, "=")
		if !ok || key == "" || strings.ContainsAny(key, " \t") {
			return fmt.Errorf("line %d is not KEY=VALUE", i+1)
		}
		values[key] = []byte(value)
	}
	return nil
}

// generate adds a generated object. Beside manifests of Kubernetes it is one of them, so that those can refer to it.
func (c *conversion) generate(g *generated) {
	if len(c.theirs) > 0 {
		c.theirs = append(c.theirs, g.asKubernetes())
		return
	}
	config, secret := meta.New[v1.Config](g.name), meta.New[v1.Secret](g.name)
	o, put := meta.Object(config), config.Spec.Put
	if g.secret {
		o, put = secret, secret.Spec.Put
	}
	for key, value := range g.values {
		put(key, value)
	}
	var wrong meta.Problems
	o.Validate(&wrong)
	for _, p := range wrong.List {
		c.add(manifest.Problem{File: g.file, Object: o.Key().String(), Problem: p})
	}
	c.out.Documents = append(c.out.Documents, manifest.Document{Object: o, File: g.file})
}

// isUnprintable reports whether a character does not belong into a text, or would not pass from JSON through a YAML parser.
func isUnprintable(r rune) bool {
	return r == 0 || r >= 0x7f && r <= 0x9f || r == 0xfffe || r == 0xffff
}

func (g *generated) asKubernetes() manifest.Text {
	texts, blobs := map[string]string{}, map[string]string{}
	for key, value := range g.values {
		if utf8.Valid(value) && !bytes.ContainsFunc(value, isUnprintable) {
			texts[key] = string(value)
		} else {
			blobs[key] = base64.StdEncoding.EncodeToString(value)
		}
	}
	metadata := map[string]string{"name": g.name}
	if g.namespace != "" {
		metadata["namespace"] = g.namespace
	}
	doc := map[string]any{"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": texts, "binaryData": blobs}
	if g.secret {
		doc = map[string]any{"apiVersion": "v1", "kind": "Secret", "metadata": metadata, "stringData": texts, "data": blobs}
	}
	data, _ := json.Marshal(doc) // cannot fail
	return manifest.Text{Name: g.file, Data: data}
}
