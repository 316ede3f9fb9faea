package loader

import (
	"cmp"
	"errors"
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/manifest/textfile"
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

const (
	defaultNamespace = "default"
	pathOrPatch      = "patches: write either path or patch in each item"
)

// identity is what a patch selects by.
type identity struct{ apiVersion, kind, name, namespace string }

func identityOf(doc *yaml.Node) identity {
	name, namespace := scalar(doc, "metadata", "name"), scalar(doc, "metadata", "namespace")
	return identity{scalar(doc, "apiVersion"), scalar(doc, "kind"), name, namespace}
}

// remember is called before the name or the namespace of a document may change.
func (s *siteState) remember(doc *yaml.Node) { s.earlier[doc] = s.history(doc) }

// history returns the identities of a document, from the first to the present one.
func (s *siteState) history(doc *yaml.Node) []identity {
	return slices.Compact(append(slices.Clone(s.earlier[doc]), identityOf(doc)))
}

// selector reports whether a patch is for the object with a history.
type selector func(history []identity) bool

// selector selects as kustomize does: by regular expressions, and by the first or the present name and namespace.
func (t target) selector() (selector, error) {
	var invalid error
	compile := func(pattern string) func(...string) bool {
		re, err := regexp.Compile("^(?:" + pattern + ")$")
		invalid = cmp.Or(invalid, err)
		return func(values ...string) bool { return pattern == "" || slices.ContainsFunc(values, re.MatchString) }
	}
	isGroup, isVersion, isKind := compile(t.Group), compile(t.Version), compile(t.Kind)
	isName, isNamespace := compile(t.Name), compile(t.Namespace)
	return func(history []identity) bool {
		first, now := history[0], history[len(history)-1]
		group, version, ok := strings.Cut(now.apiVersion, "/")
		if !ok {
			group, version = "", group
		}
		hasType := isGroup(group) && isVersion(version) && isKind(now.kind)
		inNamespace := isNamespace(cmp.Or(first.namespace, defaultNamespace), cmp.Or(now.namespace, defaultNamespace))
		return hasType && inNamespace && isName(first.name, now.name)
	}, invalid
}

// selects is the selector of a patch without a target. What either side leaves out matches anything.
func (id identity) selects(history []identity) bool {
	return slices.ContainsFunc(history, func(o identity) bool {
		hasType := o.kind == id.kind && (id.apiVersion == "" || o.apiVersion == id.apiVersion)
		isAnywhere := id.namespace == "" || history[len(history)-1].namespace == ""
		return hasType && o.name == id.name && (isAnywhere || cmp.Or(o.namespace, defaultNamespace) == id.namespace)
	})
}

// isSelected reports whether a patch is for a generated object, be that one of Kubernetes or of Warren.
func (g *generated) isSelected(selects selector) bool {
	forms := []identity{{apiVersion: "v1", kind: "ConfigMap"}, {apiVersion: meta.APIVersion, kind: "Config"}}
	if g.secret {
		forms[0].kind, forms[1].kind = "Secret", "Secret"
	}
	return slices.ContainsFunc(forms, func(form identity) bool {
		var history []identity
		for _, namespace := range append(slices.Clone(g.earlier), g.namespace) {
			history = append(history, identity{form.apiVersion, form.kind, g.name, namespace})
		}
		return selects(history)
	})
}

// changesOnlySpec reports whether a patch has nothing that a generated ConfigMap or Secret could take.
func changesOnlySpec(patch *yaml.Node) bool {
	if patch.Kind == yaml.SequenceNode {
		isElsewhere := func(o *yaml.Node) bool { return !strings.HasPrefix(scalar(o, "path"), "/spec/") }
		return !slices.ContainsFunc(patch.Content, isElsewhere)
	}
	return manifest.Child(patch, "spec") != nil
}

// patch applies an item of the patches of a kustomization.
func (l *loader) patch(y *layer, file string, p patch) {
	t := &manifest.Text{Name: file, Data: []byte(p.Patch)}
	if (p.Path == "") == (p.Patch == "") {
		l.fail(file, 0, pathOrPatch)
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
			if err := l.applyPatch(y, t.Name, p.Target, doc); err != nil {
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

// applyPatch applies a strategic merge patch, or a JSON patch.
func (l *loader) applyPatch(y *layer, file string, to target, patch *yaml.Node) error {
	patch, err := manifest.Expand(patch)
	if err != nil {
		return err
	}
	selects, err := to.selector()
	if err != nil {
		return fmt.Errorf("target: %w", err)
	}
	l.noteMisreadPatch(y, to, patch)
	version, single := "", to == (target{})
	if single {
		id := identityOf(patch)
		if id.kind == "" || id.name == "" {
			return errors.New("a patch needs kind and metadata.name, or a target in the kustomization")
		}
		to = target{Kind: id.kind, Name: id.name, Namespace: id.namespace}
		version, selects = id.apiVersion, id.selects
	}
	reachesGenerated := to.Kind != "" || !changesOnlySpec(patch)
	for _, g := range y.generated {
		if reachesGenerated && g.isSelected(selects) {
			return fmt.Errorf("the patch selects %s, which is generated; write a generator with behavior: merge", g.name)
		}
	}
	found := false
	y.edit(file, func(t *text, p *part, doc *yaml.Node) (*yaml.Node, bool) {
		if err != nil || !selects(l.state.history(doc)) {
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
			l.state.remember(doc)
			err = applyOperations(doc, own)
		case yaml.MappingNode:
			m := mergerFor(doc)
			dropTarget(own)
			if !m.isCustom {
				moveFiles(own, file, t.Name)
			}
			if p.format == ofKubernetes {
				dropEmptyLists(own)
				m.orders = l.state.orders
			}
			return m.merge(doc, own, ""), true
		default:
			err = errors.New("a patch must be a fragment of a manifest, or a list of operations")
		}
		return doc, true
	})
	if !found {
		isFirst := len(l.problems.List) == 0 // otherwise the target may be missing because of that
		l.state.missedTarget = l.state.missedTarget || !single && isFirst
		what := cmp.Or(strings.Join(strings.Fields(version+" "+to.Kind+" "+to.Name), " "), "object")
		if to.Namespace != "" {
			what += " with the namespace " + to.Namespace
		}
		return fmt.Errorf("there is no %s among the resources", what)
	}
	return err
}

// dropTarget removes from a patch what only names its target.
func dropTarget(patch *yaml.Node) {
	remove(patch, "apiVersion")
	remove(patch, "kind")
	if metadata := manifest.Child(patch, "metadata"); metadata != nil {
		remove(metadata, "name")
		remove(metadata, "namespace")
	}
}

// moveFiles makes the files that a patch names relative to the target's file.
func moveFiles(patch *yaml.Node, file, targetFile string) {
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

// merger applies strategic merge patches.
type merger struct {
	// orders is nil for manifests of Warren, in which new items always come last.
	orders orders
	// isCustom is set for a declared kind, in which names like env and ports have no known meaning.
	isCustom bool
}

func mergerFor(doc *yaml.Node) merger {
	isDefinition := scalar(doc, "kind") == v1.CustomResourceDefinitionKind.Name // its schema has the same names
	return merger{isCustom: isDefinition || scalar(doc, "apiVersion") == meta.CustomAPIVersion}
}

// merge returns the value of a field with a patch, or nil if that deletes it. base may be nil.
func (m merger) merge(base, patch *yaml.Node, field string) *yaml.Node {
	how := scalar(patch, directive)
	if how == "delete" || patch.ShortTag() == "!!null" {
		return nil
	} else if how == "replace" || how == "merge" { // any other stays, and is reported as an unknown field
		remove(patch, directive)
	}
	if m.isCustom {
		field = ""
	}
	if field == "env" && base != nil && how == "" {
		*base, patch = *envList(base), envList(patch)
	}
	if base == nil || base.Kind != patch.Kind || how == "replace" {
		base = &yaml.Node{Kind: patch.Kind, Tag: patch.Tag, Style: patch.Style, Line: patch.Line}
	}
	switch {
	case patch.Kind == yaml.MappingNode:
		for i := 0; i+1 < len(patch.Content); i += 2 {
			key := patch.Content[i].Value
			if value := m.merge(manifest.Child(base, key), patch.Content[i+1], key); value != nil {
				put(base, key, value)
			} else {
				remove(base, key)
			}
		}
		return base
	case patch.Kind == yaml.SequenceNode && mergeKeys[field] != nil:
		return m.mergeItems(base, patch, field)
	}
	return patch
}

// itemID returns what an item of a merged list is matched by, or "".
func itemID(item *yaml.Node, field string) string {
	for _, key := range mergeKeys[field] {
		if value := scalar(item, key); value != "" {
			return value + "/" + strings.ToLower(cmp.Or(scalar(item, "protocol"), "tcp"))
		}
	}
	return ""
}

func (m merger) mergeItems(base, patch *yaml.Node, field string) *yaml.Node {
	id := func(item *yaml.Node) string { return itemID(item, field) }
	replaces := func(item *yaml.Node) bool { return scalar(item, directive) == "replace" && len(item.Content) == 2 }
	if slices.ContainsFunc(patch.Content, replaces) || len(patch.Content) == 0 {
		patch.Content = slices.DeleteFunc(patch.Content, replaces)
		return patch
	}
	for _, item := range patch.Content {
		i := slices.IndexFunc(base.Content, func(n *yaml.Node) bool { return id(n) != "" && id(n) == id(item) })
		if i < 0 {
			i, base.Content = len(base.Content), append(base.Content, nil)
		} else if field == "env" && m.replacesVariable(base.Content[i], item) {
			base.Content[i] = nil
		}
		if base.Content[i] = m.merge(base.Content[i], item, ""); base.Content[i] == nil {
			base.Content = slices.Delete(base.Content, i, i+1)
		}
	}
	if m.orders != nil {
		m.orders.moveToFront(base, field, itemIDs(patch, field))
	}
	return base
}

// replacesVariable reports whether a variable is replaced instead of merged: its sources exclude each other.
func (m merger) replacesVariable(base, patch *yaml.Node) bool {
	source := func(n *yaml.Node) string {
		if from := manifest.Child(n, "valueFrom"); from != nil && len(from.Content) > 0 {
			return from.Content[0].Value
		}
		return ""
	}
	hasOnlyName := len(patch.Content) == 2
	return m.orders == nil || !hasOnlyName && source(base) != source(patch)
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
