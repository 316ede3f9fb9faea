package loader

import (
	"cmp"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/textfile"
)

// patch is an item of patches.
type patch struct {
	Path   string `yaml:"path"`
	Patch  string `yaml:"patch"`
	Target target `yaml:"target"`
}

// target selects documents. What is empty selects all.
type target struct {
	Kind      string `yaml:"kind"`
	Name      string `yaml:"name"`
	Namespace string `yaml:"namespace"`
	// Group and Version tell a Service of Kubernetes from one of Warren.
	Group   string `yaml:"group"`
	Version string `yaml:"version"`
}

func (t target) matches(doc *yaml.Node) bool {
	is := func(want, have string) bool { return want == "" || want == have }
	group, version, ok := strings.Cut(scalar(doc, "apiVersion"), "/")
	if !ok {
		group, version = "", group
	}
	return is(t.Kind, scalar(doc, "kind")) && is(t.Name, scalar(doc, "metadata", "name")) && is(t.Group, group) && is(t.Version, version) &&
		is(t.Namespace, cmp.Or(scalar(doc, "metadata", "namespace"), t.Namespace))
}

// patch applies an item of the patches of a kustomization.
func (l *loader) patch(y *layer, file string, p patch) {
	t := &manifest.Text{Name: file, Data: []byte(p.Patch)}
	if (p.Path == "") == (p.Patch == "") {
		l.fail(file, 0, "patches: write either path or patch in each item")
		return
	} else if p.Path != "" {
		if t = l.read(beside(file, p.Path)); t == nil {
			return
		}
	}
	data, err := textfile.Decode(t.Data)
	sections := manifest.Sections(data)
	if err == nil && len(t.Data) == 0 {
		err = fmt.Errorf("is %w", manifest.ErrEmptyFile)
	}
	for i := 0; i < len(sections) && err == nil; i++ {
		var docs []*yaml.Node
		if docs, err = sections[i].Documents(); err == nil && len(docs) > 0 && isOverride(docs[0]) {
			err = y.override(*t, p.Target.Name)
			break
		}
		for _, doc := range docs {
			if err := y.patch(t.Name, p.Target, doc); err != nil {
				l.fail(t.Name, min(len(p.Path), 1)*(sections[i].Before+doc.Line), "%v", err) // the lines of an inline patch are unknown
			}
		}
	}
	l.report(t.Name, err)
}

// isOverride reports whether a patch is for a Compose project.
func isOverride(doc *yaml.Node) bool {
	has := func(key string) bool { return manifest.Child(doc, key) != nil }
	return !has("kind") && slices.ContainsFunc([]string{"services", "volumes", "networks", "configs", "secrets", "name", "include"}, has)
}

// override adds a file to the Compose project in the directory with a name, or to the only one.
func (y *layer) override(t manifest.Text, dir string) error {
	all := slices.DeleteFunc(slices.Clone(y.projects), func(p *project) bool {
		return dir != "" && filepath.Base(filepath.Dir(p.files[0].Name)) != dir
	})
	if len(all) != 1 {
		return fmt.Errorf("overrides a Compose file, but %d of the resources could be meant; name its directory with target: {name: NAME}",
			len(all))
	}
	all[0].files = append(all[0].files, t)
	return nil
}

// patch applies a strategic merge patch, or a JSON patch.
func (y *layer) patch(file string, to target, patch *yaml.Node) error {
	patch, err := manifest.Expand(patch)
	if err != nil {
		return err
	}
	version, single := "", to == (target{})
	if single {
		to = target{Kind: scalar(patch, "kind"), Name: scalar(patch, "metadata", "name"), Namespace: scalar(patch, "metadata", "namespace")}
		if version = scalar(patch, "apiVersion"); to.Kind == "" || to.Name == "" {
			return errors.New("a patch needs kind and metadata.name, or a target in the kustomization")
		}
	}
	found := false
	y.edit(file, func(t *text, p *part, doc *yaml.Node) (*yaml.Node, bool) {
		if err != nil || !to.matches(doc) || version != "" && version != scalar(doc, "apiVersion") {
			return doc, false
		}
		if found && single {
			err = fmt.Errorf("there is more than one %s %s among the resources; add its namespace to the patch", to.Kind, to.Name)
			return doc, false
		}
		found = true
		own, _ := manifest.Expand(patch) // a copy for each target
		switch own.Kind {
		case yaml.SequenceNode:
			err = applyOperations(doc, own)
		case yaml.MappingNode:
			if prepare(own, file, t.Name); p.format == ofKubernetes {
				dropEmptyLists(own)
			}
			return merge(doc, own, ""), true
		default:
			err = errors.New("a patch must be a fragment of a manifest, or a list of operations")
		}
		return doc, true
	})
	if !found {
		return fmt.Errorf("there is no %s among the resources", strings.Join(strings.Fields(version+" "+to.Kind+" "+to.Name), " "))
	}
	return err
}

// prepare removes from a patch what only names its target, and makes the files that it names relative to the target's file.
func prepare(patch *yaml.Node, file, targetFile string) {
	remove(patch, "apiVersion")
	remove(patch, "kind")
	if metadata := manifest.Child(patch, "metadata"); metadata != nil {
		remove(metadata, "name")
		remove(metadata, "namespace")
	}
	for _, entry := range cmp.Or(manifest.Child(manifest.Child(patch, "spec"), "files"), &yaml.Node{}).Content {
		key, name, hasKey := strings.Cut(entry.Value, "=")
		if key += "="; !hasKey {
			key, name = "", entry.Value
		}
		if rel, err := filepath.Rel(filepath.Dir(targetFile), beside(file, name)); err == nil {
			entry.Value = key + filepath.ToSlash(rel)
		}
	}
}

// dropEmptyLists removes the lists without items that would be merged. In kustomize they change nothing, and leave the volumes mounted.
func dropEmptyLists(n *yaml.Node) {
	for key := range mergeKeys {
		if list := manifest.Child(n, key); list != nil && list.Kind == yaml.SequenceNode && len(list.Content) == 0 {
			remove(n, key)
		}
	}
	for _, child := range n.Content {
		dropEmptyLists(child)
	}
}

// directive is the key by which a patch deletes or replaces a map, instead of merging with it.
const directive = "$patch"

// mergeKeys are the fields by which the items of lists are matched, in manifests of Warren and of Kubernetes. Other lists are replaced.
var mergeKeys = map[string][]string{
	"containers": {"name"}, "initContainers": {"name"}, "sidecars": {"name"}, "env": {"name"}, "volumes": {"name"},
	"imagePullSecrets": {"name"}, "volumeMounts": {"mountPath"}, "mounts": {"path"}, "ports": {"containerPort", "port"}, "hostAliases": {"ip"},
}

// merge returns the value of a field with a patch, or nil if that deletes it. base may be nil.
func merge(base, patch *yaml.Node, field string) *yaml.Node {
	how := scalar(patch, directive)
	if how == "delete" || patch.ShortTag() == "!!null" {
		return nil
	} else if how == "replace" || how == "merge" { // any other stays, and is reported as an unknown field
		remove(patch, directive)
	}
	if field == "env" && base != nil && how == "" {
		base, patch = envList(base), envList(patch)
	}
	if base == nil || base.Kind != patch.Kind || how == "replace" {
		base = &yaml.Node{Kind: patch.Kind, Tag: patch.Tag, Style: patch.Style, Line: patch.Line}
	}
	switch {
	case patch.Kind == yaml.MappingNode:
		for i := 0; i+1 < len(patch.Content); i += 2 {
			key := patch.Content[i].Value
			if value := merge(manifest.Child(base, key), patch.Content[i+1], key); value != nil {
				put(base, key, value)
			} else {
				remove(base, key)
			}
		}
		return base
	case patch.Kind == yaml.SequenceNode && mergeKeys[field] != nil:
		return mergeItems(base, patch, field)
	}
	return patch
}

func mergeItems(base, patch *yaml.Node, field string) *yaml.Node {
	id := func(item *yaml.Node) string {
		for _, key := range mergeKeys[field] {
			if value := scalar(item, key); value != "" {
				return value + "/" + strings.ToLower(cmp.Or(scalar(item, "protocol"), "tcp"))
			}
		}
		return ""
	}
	replaces := func(item *yaml.Node) bool { return scalar(item, directive) == "replace" && len(item.Content) == 2 }
	if slices.ContainsFunc(patch.Content, replaces) || len(patch.Content) == 0 {
		patch.Content = slices.DeleteFunc(patch.Content, replaces)
		return patch
	}
	for _, item := range patch.Content {
		i := slices.IndexFunc(base.Content, func(n *yaml.Node) bool { return id(n) != "" && id(n) == id(item) })
		if i < 0 {
			i, base.Content = len(base.Content), append(base.Content, nil)
		} else if field == "env" { // a value and a reference exclude each other
			base.Content[i] = nil
		}
		if base.Content[i] = merge(base.Content[i], item, ""); base.Content[i] == nil {
			base.Content = slices.Delete(base.Content, i, i+1)
		}
	}
	return base
}

// envList returns variables as a list of maps with a name. Warren's manifests may also have a map, or a list of NAME=value.
func envList(n *yaml.Node) *yaml.Node {
	list := &yaml.Node{Kind: yaml.SequenceNode}
	add := func(name string, value *yaml.Node) {
		item := &yaml.Node{Kind: yaml.MappingNode}
		switch put(item, "name", newScalar(name)); {
		case value.Kind == yaml.MappingNode:
			item.Content = append(item.Content, value.Content...)
		case value.ShortTag() == "!!null":
			put(item, directive, newScalar("delete"))
		default:
			put(item, "value", value)
		}
		list.Content = append(list.Content, item)
	}
	for i, item := range n.Content {
		switch name, value, ok := strings.Cut(item.Value, "="); {
		case n.Kind == yaml.MappingNode && i%2 == 0:
			add(item.Value, n.Content[i+1])
		case n.Kind == yaml.MappingNode:
		case ok:
			add(name, newScalar(value))
		default:
			list.Content = append(list.Content, item)
		}
	}
	switch n.Kind {
	case yaml.ScalarNode:
		return n
	case yaml.MappingNode: // as the reader does, so that a patch without effect replaces no task
		slices.SortStableFunc(list.Content, func(a, b *yaml.Node) int { return strings.Compare(scalar(a, "name"), scalar(b, "name")) })
	}
	return list
}

func newScalar(value string) *yaml.Node {
	return &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!str", Value: value}
}

// indexOf returns the position of a key in a map, or -1.
func indexOf(m *yaml.Node, key string) int {
	for i := 0; m.Kind == yaml.MappingNode && i+1 < len(m.Content); i += 2 {
		if m.Content[i].Value == key {
			return i
		}
	}
	return -1
}

func put(m *yaml.Node, key string, value *yaml.Node) {
	if i := indexOf(m, key); i >= 0 {
		m.Content[i+1] = value
	} else {
		m.Content = append(m.Content, newScalar(key), value)
	}
}

func remove(m *yaml.Node, key string) {
	if i := indexOf(m, key); i >= 0 {
		m.Content = slices.Delete(m.Content, i, i+2)
	}
}
