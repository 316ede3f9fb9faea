package compose

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"warren.io/warren/apis/meta"
	"warren.io/warren/runtime/manifest"
)

// sources find the lines of keys in Compose files, which the library does not report.
type sources []source

type source struct {
	manifest.Text
	top *yaml.Node
}

func newSources(files []manifest.Text) (all sources) {
	for _, f := range files {
		p := source{Text: f, top: &yaml.Node{}}
		_ = yaml.Unmarshal(f.Data, p.top) // the library reports errors
		all = append(all, p)
	}
	return all
}

// loop returns an alias that refers to its own parent. The library would not terminate.
func loop(n *yaml.Node, open map[*yaml.Node]bool) *yaml.Node {
	if n.Kind == yaml.AliasNode {
		if open[n.Alias] {
			return n
		}
		return loop(n.Alias, open)
	}
	if _, seen := open[n]; seen {
		return nil
	}
	open[n] = true
	for _, item := range n.Content {
		if found := loop(item, open); found != nil {
			return found
		}
	}
	open[n] = false
	return nil
}

// problem returns a problem with the key at a path, or with its closest existing parent.
func (all sources) problem(path []string, format string, args ...any) manifest.Problem {
	file, line := all.find(path)
	return manifest.Problem{File: file, Line: line, Problem: meta.Problem{Path: strings.Join(path, "."), Reason: fmt.Sprintf(format, args...)}}
}

// find returns the file that contains most of a path, and the line. If there are several, the last one counts.
func (all sources) find(path []string) (file string, line int) {
	most := 0
	for _, p := range all {
		file = cmp.Or(file, p.Name)
		if len(p.top.Content) == 0 {
			continue
		}
		if depth, at := descend(p.top.Content[0], path, maxNodes); depth > 0 && depth >= most {
			file, line, most = p.Name, at, depth
		}
	}
	return file, line
}

// has reports whether a file contains all of a path.
func (all sources) has(path []string) bool {
	for _, p := range all {
		if len(p.top.Content) == 0 {
			continue
		}
		if depth, _ := descend(p.top.Content[0], path, maxNodes); depth == len(path) {
			return true
		}
	}
	return false
}

// isEmpty reports whether a key has no value.
func isEmpty(n *yaml.Node) bool { return n.Tag == "!!null" }

var sections = []string{"services", "volumes", "networks", "configs", "secrets"}

// empty returns the path of the first section or service without content. It is often a mistake in the indentation.
func (all sources) empty() []string {
	for _, p := range all {
		if len(p.top.Content) == 0 {
			continue
		}
		for i, top := 0, p.top.Content[0].Content; i+1 < len(top); i += 2 {
			section, content := top[i].Value, top[i+1]
			if isEmpty(content) && slices.Contains(sections, section) {
				return at(section)
			}
			for j := 0; section == "services" && j+1 < len(content.Content); j += 2 {
				if isEmpty(content.Content[j+1]) {
					return at(section, content.Content[j].Value)
				}
			}
		}
	}
	return nil
}

// writes reports whether the files contain a path outside of the directory: it belongs to this machine, like ./ does.
func (all sources) writes(near string) bool {
	return strings.HasPrefix(near, "../") && slices.ContainsFunc(all, func(p source) bool { return bytes.Contains(p.Data, []byte(near)) })
}

// text returns the first occurrence of one of the texts.
func (all sources) text(some ...string) (file string, line int) {
	for _, p := range all {
		for _, s := range some {
			if before, _, found := bytes.Cut(p.Data, []byte(s)); found {
				return p.Name, bytes.Count(before, []byte("\n")) + 1
			}
		}
	}
	return all[0].Name, 0
}

// maxNodes limits how deep aliases are followed, since they may form a cycle.
const maxNodes = 30

// descend follows a path. It returns how much of it exists, and the line of the last key. In a list a part of the path matches an item
// that contains it.
func descend(n *yaml.Node, path []string, most int) (depth, line int) {
	if n.Kind == yaml.AliasNode {
		n = n.Alias
	}
	if len(path) == 0 || most == 0 {
		return 0, 0
	}
	for i, item := range n.Content {
		rest, found := []string(nil), false
		if n.Kind == yaml.MappingNode && i%2 == 0 {
			rest, found = cutKey(path, item.Value)
		}
		switch {
		case found:
			if d, l := descend(n.Content[i+1], rest, most-1); d > 0 {
				return d + 1, l
			}
			return 1, item.Line
		case n.Kind == yaml.MappingNode && i%2 == 0 && item.Value == "<<":
			if d, l := descend(n.Content[i+1], path, most-1); d > depth {
				depth, line = d, l
			}
		case n.Kind == yaml.SequenceNode && item.Kind == yaml.ScalarNode && strings.Contains(item.Value, path[0]), n.Kind == yaml.SequenceNode && says(item, path[0]):
			return 1, item.Line
		case n.Kind == yaml.SequenceNode && item.Kind != yaml.ScalarNode: // of several merged maps
			if d, l := descend(item, path, most-1); d > depth {
				depth, line = d, l
			}
		}
	}
	return depth, line
}

// cutKey returns what follows a key in a path. A key with dots, like api.v1, may be several parts of the path.
func cutKey(path []string, key string) (rest []string, found bool) {
	for n := 1; n <= len(path); n++ {
		if strings.Join(path[:n], ".") == key {
			return path[n:], true
		}
	}
	return nil, false
}

// says reports whether a text is one of the values of a map.
func says(n *yaml.Node, text string) bool {
	for i := 1; i < len(n.Content) && n.Kind == yaml.MappingNode; i += 2 {
		if n.Content[i].Value == text {
			return true
		}
	}
	return false
}
