package manifest

import (
	"cmp"
	"fmt"
	"sort"
	"strings"

	"go.yaml.in/yaml/v4"
)

// place is where and how a value was written.
type place struct {
	line  int
	plain bool // without quotes
}

// index returns the place of each path in a document. Members of a map are also listed by their position among the sorted keys
// (spec.env[2]), since problems of maps that became lists refer to it.
func index(n *yaml.Node) map[string]place {
	places := map[string]place{"": {line: n.Line}}
	addPlaces(places, n, "", 0)
	return places
}

// maxIndexed limits the index, since aliases multiply nodes.
const maxIndexed = 100_000

func addPlaces(places map[string]place, n *yaml.Node, path string, depth int) {
	if depth > maxDepth || len(places) > maxIndexed || len(path) > maxPath {
		return
	}
	switch n = resolve(n); n.Kind {
	case yaml.SequenceNode:
		for i, c := range n.Content {
			at := fmt.Sprintf("%s[%d]", path, i)
			places[at] = place{c.Line, isPlain(c)}
			addPlaces(places, c, at, depth+1)
		}
	case yaml.MappingNode:
		entries := (&writer{}).entries(n, depth)
		for _, e := range entries {
			at := e.key.Value
			if path != "" {
				at = path + "." + at
			}
			places[at] = place{e.key.Line, isPlain(e.value)}
			addPlaces(places, e.value, at, depth+1)
		}
		sort.SliceStable(entries, func(i, j int) bool { return entries[i].key.Value < entries[j].key.Value })
		for i, e := range entries {
			places[fmt.Sprintf("%s[%d]", path, i)] = place{e.key.Line, isPlain(e.value)}
		}
	}
}

func isPlain(n *yaml.Node) bool {
	n = resolve(n)
	return n.Kind == yaml.ScalarNode && n.Style == 0
}

// find returns the place of a path, or of its closest existing parent: a missing field belongs there.
func find(places map[string]place, path string) place {
	for {
		if p, ok := places[path]; ok {
			return p
		}
		path = path[:max(strings.LastIndexAny(path, ".["), 0)]
	}
}

// keyLines has the lines at which a document names keys of Secrets and Configs, by NAME/KEY.
type keyLines map[string]int

// findKeys records the references below a node whose lines count from before.
func (d *Document) findKeys(n *yaml.Node, before int) {
	source, key := cmp.Or(Child(n, "secret"), Child(n, "config")), Child(n, "key")
	if source != nil && key != nil {
		d.keys = cmp.Or(d.keys, &keyLines{})
		(*d.keys)[source.Value+"/"+key.Value] = before + key.Line
	}
	for _, child := range n.Content {
		d.findKeys(child, before)
	}
}

// lineOfKey returns a line that names a key, or else the line of the document.
func (d *Document) lineOfKey(source, key string) int {
	if d.keys == nil {
		return d.Line
	}
	return cmp.Or((*d.keys)[source+"/"+key], d.Line)
}

// eachText calls f for all strings in a document that are not keys.
func eachText(n *yaml.Node, path string, f func(path string, text *yaml.Node)) {
	path = path[:min(len(path), maxPath)]
	switch n.Kind { // aliases refer to nodes that are visited elsewhere
	case yaml.ScalarNode:
		f(path, n)
	case yaml.SequenceNode:
		for i, c := range n.Content {
			eachText(c, fmt.Sprintf("%s[%d]", path, i), f)
		}
	case yaml.MappingNode:
		for i := 0; i+1 < len(n.Content); i += 2 {
			eachText(n.Content[i+1], strings.TrimPrefix(path+"."+n.Content[i].Value, "."), f)
		}
	}
}
