package kubernetes

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/manifest"
)

var (
	version = meta.Pattern(`^([a-z0-9.-]+/)?v[0-9]+((alpha|beta)[0-9]+)?$`)
	// workloads are the kinds that run containers.
	workloads = map[string]bool{
		"Pod": true, "Deployment": true, "StatefulSet": true, "DaemonSet": true, "ReplicaSet": true, "ReplicationController": true,
	}
	// groups are the API groups of the kinds that are converted, besides the core group, apps and extensions.
	groups = map[string]string{"Job": "batch", "CronJob": "batch", "Ingress": "networking.k8s.io"}
)

// document is an object in a file.
type document struct {
	origin
	file string
	node *yaml.Node
}

// Detect reports whether a text only has Kubernetes objects, with at least one workload.
func Detect(text []byte) bool {
	if !bytes.Contains(text, []byte("apiVersion")) {
		return false
	}
	all, err := documents(manifest.Text{Data: text})
	return err == nil && allKubernetes(all) && slices.ContainsFunc(all, func(d document) bool { return workloads[d.kind] || groups[d.kind] == "batch" })
}

// Recognize reports whether a text only has objects of Kubernetes, with or without a workload.
func Recognize(t manifest.Text) bool {
	all, err := documents(t)
	return err == nil && len(all) > 0 && allKubernetes(all)
}

func allKubernetes(all []document) bool {
	return !slices.ContainsFunc(all, func(d document) bool { return !d.isKubernetes() })
}

func (d document) isKubernetes() bool {
	v := text(d.node, "apiVersion")
	isWarren := strings.HasPrefix(v, "warren.io/") || strings.HasPrefix(v, "custom.warren.")
	if d.kind == "" || isWarren || !version().MatchString(v) {
		return false
	}
	if strings.HasPrefix(v, "apiextensions.k8s.io/") || isCustomGroup(d.groupKind().group) && apiVersions[d.kind] == "" {
		return true
	}
	// A manifest of Warren with a mistake in its apiVersion is better explained by package manifest.
	spec := manifest.Child(d.node, "spec")
	_, ours := v1.Kinds.ByName(d.kind)
	return !ours || groups[d.kind] != "" && strings.Contains(v, "/") && !strings.HasPrefix(v, "warren") || d.kind == "Secret" && spec == nil || d.kind == "Service" && manifest.Child(spec, "image") == nil
}

// parse returns the values in a text.
func parse(data []byte) (all []*yaml.Node, err error) {
	for dec := yaml.NewDecoder(bytes.NewReader(data)); ; {
		var n yaml.Node
		switch err := dec.Decode(&n); {
		case errors.Is(err, io.EOF):
			return all, nil
		case err != nil:
			if all, ok := parseSections(data); ok {
				return all, nil
			}
			return nil, err
		}
		all = append(all, n.Content...)
	}
}

// parseSections also reads the JSON that is no YAML: objects in a row, and escapes such as \/ and surrogate pairs.
func parseSections(data []byte) (all []*yaml.Node, ok bool) {
	for _, s := range manifest.Sections(data) {
		some, err := s.Documents()
		if err != nil {
			return nil, false
		}
		locate(some, s.Before)
		all = append(all, some...)
	}
	return all, true
}

// locate gives the nodes of a section their lines in the file, and the tags that the YAML parser would.
func locate(nodes []*yaml.Node, before int) {
	for _, n := range nodes {
		n.Line += before
		n.Tag = n.ShortTag()
		locate(n.Content, before)
	}
}

func documents(t manifest.Text) (all []document, err error) {
	values, err := parse(t.Data)
	if err != nil {
		return nil, err
	}
	budget := maxResolved
	file := &yaml.Node{Content: values}
	if err := resolveAliases(file, 0, &budget); err != nil {
		return nil, err
	}
	for _, value := range file.Content {
		list := []*yaml.Node{value}
		if items := manifest.Child(value, "items"); items != nil && strings.HasSuffix(text(value, "kind"), "List") {
			list = items.Content
		}
		for _, n := range list {
			if n.Kind != yaml.MappingNode && !isNull(n) {
				return nil, fmt.Errorf("line %d: is not an object", n.Line)
			}
			if n.Kind == yaml.MappingNode && len(n.Content) > 0 {
				all = append(all, document{originIn(n), t.Name, n})
			}
		}
	}
	return all, nil
}

func originIn(object *yaml.Node) origin {
	m := manifest.Child(object, "metadata")
	return origin{cmp.Or(text(m, "namespace"), defaultNamespace), text(object, "kind"), text(m, "name")}
}

// Limits of a file after its aliases were replaced.
const (
	maxResolved = 16 << 20 // bytes
	nodeCost    = 16       // bytes that a value counts besides its text
	maxDepth    = 100
)

// resolveAliases replaces aliases and merge keys by what they stand for, so that nothing else has to know them.
func resolveAliases(n *yaml.Node, depth int, budget *int) error {
	*budget -= nodeCost + len(n.Value)
	if *budget < 0 || depth > maxDepth {
		return fmt.Errorf("line %d: is too large or nested too deeply, once its aliases are expanded", n.Line)
	}
	for i, child := range n.Content {
		if child.Kind == yaml.AliasNode {
			n.Content[i] = child.Alias
		}
		if err := resolveAliases(n.Content[i], depth+1, budget); err != nil {
			return err
		}
	}
	if n.Kind == yaml.MappingNode && slices.ContainsFunc(n.Content, isMergeKey) {
		merge(n)
	}
	return nil
}

func isMergeKey(n *yaml.Node) bool { return n.Tag == "!!merge" }

// merge replaces the merge keys of a map. Its own keys win, and then the first that is merged.
func merge(n *yaml.Node) {
	var own, merged []*yaml.Node
	has := map[string]bool{}
	for pair := range slices.Chunk(n.Content, 2) {
		switch key, value := pair[0], pair[1]; {
		case isMergeKey(key) && value.Kind == yaml.MappingNode:
			merged = append(merged, value)
		case isMergeKey(key) && value.Kind == yaml.SequenceNode && !slices.ContainsFunc(value.Content, isNoMap):
			merged = append(merged, value.Content...)
		default:
			own, has[key.Value] = append(own, key, value), true
		}
	}
	for _, m := range merged {
		for pair := range slices.Chunk(m.Content, 2) {
			if !has[pair[0].Value] {
				own, has[pair[0].Value] = append(own, pair...), true
			}
		}
	}
	n.Content = own
}

func isNoMap(n *yaml.Node) bool { return n.Kind != yaml.MappingNode }
func isNull(n *yaml.Node) bool  { return n.Tag == "!!null" }

// text returns the value of a field, or "".
func text(n *yaml.Node, name string) string {
	if n = manifest.Child(n, name); n != nil && !isNull(n) {
		return n.Value
	}
	return ""
}
