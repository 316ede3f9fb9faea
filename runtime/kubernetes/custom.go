package kubernetes

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/manifest/customkinds"
)

const definitionVersion = "apiextensions.k8s.io/v1"

// groupKind identifies a kind in Kubernetes.
type groupKind struct{ group, kind string }

func (d document) groupKind() groupKind {
	group, _, _ := strings.Cut(text(d.node, "apiVersion"), "/")
	return groupKind{group, d.kind}
}

func (d document) isDefinition() bool {
	return d.groupKind() == groupKind{"apiextensions.k8s.io", "CustomResourceDefinition"}
}

// declares returns the kind that a definition declares.
func (d document) declares() groupKind {
	spec := manifest.Child(d.node, "spec")
	return groupKind{text(spec, "group"), text(manifest.Child(spec, "names"), "kind")}
}

// isCustomGroup reports whether an API group comes from a definition, rather than from Kubernetes or Warren.
func isCustomGroup(group string) bool {
	isBuiltIn := strings.HasSuffix(group, ".k8s.io") && group != "gateway.networking.k8s.io"
	isWarren := strings.Contains(group, "warren") || meta.Suggest(group, []string{"warren.io", "custom.warren.io"}) != ""
	return strings.Contains(group, ".") && !isBuiltIn && !isWarren
}

// isCustom reports whether a document is an object of a declared kind. Unless the files declare it, a kind that
// has a meaning of its own here keeps that.
func (c *converter) isCustom(d document) bool {
	k := d.groupKind()
	return c.declared[k] || isCustomGroup(k.group) && apiVersions[k.kind] == "" && withoutEffect[k.kind] == ""
}

// prefix returns what goes before the name of a kind that Warren has, too: Issuer of cert-manager.io is CertManagerIssuer.
func (k groupKind) prefix() (prefix string) {
	if k.kind == "" || mistakeAt("spec.kind", v1.CustomResourceDefinitionSpec{KindName: k.kind}) == "" {
		return ""
	}
	first, _, _ := strings.Cut(k.group, ".")
	for word := range strings.FieldsFuncSeq(first, func(r rune) bool { return r == '-' }) {
		prefix += strings.ToUpper(word[:1]) + word[1:]
	}
	return prefix
}

// mistakeAt returns why the API would refuse a part of a definition, or "".
func mistakeAt(path string, spec v1.CustomResourceDefinitionSpec) string {
	d := meta.New[v1.CustomResourceDefinition](strings.ToLower(spec.KindName))
	d.Spec = spec
	var p meta.Problems
	if d.Validate(&p); p.Err() == nil {
		p.List = customkinds.Validate(d)
	}
	if i := slices.IndexFunc(p.List, func(p meta.Problem) bool { return strings.HasPrefix(p.Path, path) }); i >= 0 {
		return p.List[i].Reason
	}
	return ""
}

// customObject converts an object of a declared kind. Its spec stays as it is.
func (c *converter) customObject(d document) {
	k := d.groupKind()
	kind := k.prefix() + k.kind
	o := meta.New[v1.CustomResource](meta.CustomKey(kind, qualify(d.namespace, d.name)).Name)
	c.top(&o.Metadata.Labels, fields{"spec": func(n *yaml.Node, path string) {
		data, err := json.Marshal(c.jsonValue(n, path))
		if err == nil {
			err = json.Unmarshal(data, &o.Spec)
		}
		if err != nil {
			c.refuse(n, path, "%v", err)
		}
	}})
	if !c.declared[k] {
		c.warn(d.node, "kind", "these files do not declare it, so the cluster needs a CustomResourceDefinition for %s: "+
			"warrenctl help custom-resources", kind)
	}
	c.add(d, o)
}

// jsonValue returns a value as kubectl would send it.
func (c *converter) jsonValue(n *yaml.Node, path string) any {
	switch n.Kind {
	case yaml.MappingNode:
		out := map[string]any{}
		for pair := range slices.Chunk(n.Content, 2) {
			out[pair[0].Value] = c.jsonValue(pair[1], path+"."+pair[0].Value)
		}
		return out
	case yaml.SequenceNode:
		out := []any{}
		for i, item := range n.Content {
			out = append(out, c.jsonValue(item, fmt.Sprintf("%s[%d]", path, i)))
		}
		return out
	}
	isNumber := n.Tag == "!!int" || n.Tag == "!!float"
	switch word := canonical(n); {
	case isNull(n):
		return nil
	case (n.Style == 0 || n.Tag == "!!bool") && (word == "true" || word == "false"):
		return word == "true"
	case isNumber && json.Valid([]byte(n.Value)):
		return json.Number(n.Value)
	case isNumber: // like 0644
		var number any
		into(c, &number)(n, path)
		return number
	}
	return n.Value
}

// definition converts a CustomResourceDefinition.
func (c *converter) definition(d document) {
	if version := manifest.Child(d.node, "apiVersion"); version.Value != definitionVersion {
		c.refuse(version, "apiVersion", "%q is not supported; use %s, as Kubernetes has required since 1.22", version.Value, definitionVersion)
		return
	}
	k := d.declares()
	if k.group == "" || k.kind == "" {
		c.refuse(d.node, "spec", "needs a group, and names with a kind")
		return
	}
	prefix := k.prefix()
	o := meta.New[v1.CustomResourceDefinition](strings.ToLower(prefix + k.kind))
	o.Spec.KindName = prefix + k.kind
	if prefix != "" {
		c.warn(d.node, "spec.names.kind", "%s is taken by Warren, so the kind is called %s here", k.kind, o.Spec.KindName)
	}
	var scope string
	var versions *yaml.Node
	c.top(&o.Metadata.Labels, fields{"spec": c.nested(fields{
		"group": readBefore, "names": c.kindNames(&o.Spec, prefix), "scope": choice(c, &scope, "Namespaced", "Cluster"),
		"versions":              func(n *yaml.Node, _ string) { versions = n },
		"preserveUnknownFields": c.only("false"),
		"conversion": c.nested(fields{
			"strategy": c.ignored("objects are not converted between versions", "None"), "webhook": descriptive,
		}),
	})})
	before := len(c.problems)
	if c.versions(&o.Spec, cmp.Or(versions, d.node)); len(c.problems) > before {
		return
	}
	c.add(d, o)
	for _, p := range customkinds.Validate(o) {
		c.refuse(d.node, strings.Replace(p.Path, "spec.schema", "openAPIV3Schema.properties.spec", 1), "%s", p.Reason)
	}
}

// kindNames returns a handler for the names of a declared kind.
func (c *converter) kindNames(spec *v1.CustomResourceDefinitionSpec, prefix string) handler {
	return c.nested(fields{
		"kind": readBefore, "singular": descriptive, "listKind": descriptive,
		"categories": c.ignored("a kind belongs to no category"),
		"plural": func(n *yaml.Node, path string) {
			c.addToDefinition(spec, n, path, "spec.plural", func(s *v1.CustomResourceDefinitionSpec) {
				s.Plural = strings.ToLower(prefix) + n.Value
			})
		},
		"shortNames": c.each(func(_ int, n *yaml.Node, path string) {
			c.addToDefinition(spec, n, path, "spec.shortNames", func(s *v1.CustomResourceDefinitionSpec) {
				s.ShortNames = append(s.ShortNames, n.Value)
			})
		}),
	})
}

// addToDefinition adds a part that objects do not depend on. If the API would refuse the field, it warns instead.
func (c *converter) addToDefinition(spec *v1.CustomResourceDefinitionSpec, n *yaml.Node, path, field string,
	add func(*v1.CustomResourceDefinitionSpec),
) {
	next := *spec
	add(&next)
	if why := mistakeAt(field, next); why != "" {
		c.warn(n, path, "is dropped: %s", why)
		return
	}
	*spec = next
}

// versions converts the version in which Kubernetes stores the objects.
func (c *converter) versions(spec *v1.CustomResourceDefinitionSpec, list *yaml.Node) {
	isStored := func(n *yaml.Node) bool {
		storage := manifest.Child(n, "storage")
		return storage != nil && canonical(storage) == "true"
	}
	stored := slices.IndexFunc(list.Content, isStored)
	if list.Kind != yaml.SequenceNode || stored < 0 {
		c.refuse(list, "spec.versions", "must be a list in which one version has storage: true")
		return
	}
	c.each(func(i int, n *yaml.Node, path string) {
		if i != stored {
			c.warn(n, path, "%s is dropped: a kind has one version here, and that is %s", text(n, "name"), text(list.Content[stored], "name"))
			return
		}
		schema := manifest.Child(manifest.Child(n, "schema"), "openAPIV3Schema")
		if schema == nil || schema.Kind != yaml.MappingNode {
			c.refuse(n, path+".schema.openAPIV3Schema", "is required, and is a map")
			return
		}
		c.objectSchema(spec, schema, path+".schema.openAPIV3Schema")
		c.read(n, path, fields{
			"name": readBefore, "storage": readBefore, "schema": c.nested(fields{"openAPIV3Schema": readBefore}),
			"served": c.ignored("a kind is always served", "true"), "selectableFields": c.ignored("objects are selected by their labels"),
			"deprecated": c.ignored("a kind has one version", "false"), "deprecationWarning": descriptive,
			"subresources":             c.nested(fields{"status": descriptive, "scale": c.ignored("warrenctl scale is for services")}),
			"additionalPrinterColumns": c.each(func(_ int, n *yaml.Node, path string) { c.column(spec, n, path) }),
		})
	})(list, "spec.versions")
}

// objectSchema takes the schema of the spec from that of a whole object.
func (c *converter) objectSchema(spec *v1.CustomResourceDefinitionSpec, n *yaml.Node, path string) {
	root, _ := c.jsonValue(n, path).(map[string]any)
	properties, _ := root["properties"].(map[string]any)
	for _, name := range meta.SortedKeys(properties) {
		at, inner := path+".properties."+name, manifest.Child(manifest.Child(n, "properties"), name)
		switch name {
		case "apiVersion", "kind", "spec":
		case "metadata":
			if manifest.Child(inner, "properties") != nil {
				c.warn(inner, at, "is dropped: all kinds have the same rules for names")
			}
		case "status":
			c.warn(inner, at, "is dropped: a status is not checked, and gets no defaults")
		default:
			c.warn(inner, at, "is dropped: an object has only a spec and a status here")
		}
	}
	for _, keyword := range []string{"x-kubernetes-validations", "allOf", "anyOf", "oneOf", "not"} {
		if rules := manifest.Child(n, keyword); rules != nil {
			c.warn(rules, path+"."+keyword, "is dropped, so its rules are not checked")
		}
	}
	const preserve = "x-kubernetes-preserve-unknown-fields"
	source, ok := properties["spec"].(map[string]any)
	if !ok {
		source = map[string]any{preserve: root[preserve]}
	}
	source["type"], source["nullable"] = cmp.Or(source["type"], "object"), false
	var lost customkinds.Losses
	spec.Schema, lost = customkinds.Translate(source)
	for _, what := range meta.SortedKeys(lost) {
		places := lost[what]
		if len(places) > 1 {
			what += fmt.Sprintf("; likewise at %s", manifest.Enumerate(places[1:]))
		}
		c.warn(n, places[0], "%s", what)
	}
}

// conditionStatus matches the JSONPath of a condition's status.
var conditionStatus = meta.Pattern(`^\.status\.conditions\[\?\(@\.type *== *["'](\w+)["']\)\]\.status$`)

func (c *converter) column(spec *v1.CustomResourceDefinitionSpec, n *yaml.Node, path string) {
	var name, field string
	var priority int
	c.read(n, path, fields{"name": into(c, &name), "jsonPath": into(c, &field), "priority": into(c, &priority),
		"type": descriptive, "format": descriptive, "description": descriptive})
	if field == ".metadata.creationTimestamp" { // every table has AGE
		return
	}
	field = conditionStatus().ReplaceAllString(field, ".status.conditions.$1")
	column := v1.CustomColumn{Name: strings.Join(strings.Fields(name), "-"), Field: strings.TrimPrefix(field, "."), Wide: priority > 0}
	c.addToDefinition(spec, n, path, "spec.columns", func(s *v1.CustomResourceDefinitionSpec) { s.Columns = append(s.Columns, column) })
}
