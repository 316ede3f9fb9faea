package manifest

import (
	"bytes"
	"errors"
	"fmt"

	"go.yaml.in/yaml/v4"
)

// Limits of a whole file, since it may have many documents that each stay within their own.
const (
	maxFileText   = 16 << 20  // bytes, after aliases and variables were expanded
	maxFileValues = 1_000_000 // after aliases were expanded
)

// maxSubstituted limits the bytes that variables add to a document. No object is that large.
const maxSubstituted = 1 << 20

// maxPath limits the length of paths for messages, since each value below a long key would get a copy of it.
const maxPath = 1024

var errExpands = fmt.Errorf("is too large: its aliases and variables expand to more than %d MiB or %d values",
	maxFileText>>20, maxFileValues)

// extent is what nodes expand to.
type extent struct{ text, values int }

func (e extent) isTooLarge() bool { return e.text > maxFileText || e.values > maxFileValues }

// extentOf measures nodes without expanding them. anchors has the extents of those that are defined above.
func extentOf(nodes []*yaml.Node, anchors map[*yaml.Node]extent) (sum extent) {
	for _, n := range nodes {
		e := anchors[n.Alias]
		if n.Alias == nil {
			e = extentOf(n.Content, anchors)
			e = extent{e.text + len(n.Value), e.values + 1}
		}
		if n.Anchor != "" {
			anchors[n] = e
		}
		sum = extent{sum.text + e.text, sum.values + e.values}
		if sum.isTooLarge() {
			break
		}
	}
	return sum
}

// ExpandedSize estimates the bytes of nodes with their aliases expanded. It stops counting at the limits of a file.
func ExpandedSize(nodes ...*yaml.Node) int {
	e := extentOf(nodes, map[*yaml.Node]extent{})
	return e.text + e.values
}

// expandsTooFar reports whether the aliases of all parts together exceed the limits of a file.
func expandsTooFar(parts []part) bool {
	var all []*yaml.Node
	for _, p := range parts {
		if !bytes.ContainsRune(p.text, '&') || !bytes.ContainsRune(p.text, '*') {
			continue
		}
		values, err := p.values()
		if errors.Is(err, errExpands) {
			return true
		}
		all = append(all, values...)
	}
	return extentOf(all, map[*yaml.Node]extent{}).isTooLarge()
}
