package kubernetes

import (
	"encoding/base64"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"go.yaml.in/yaml/v4"

	"warren.io/warren/apis/meta"
	"warren.io/warren/runtime/manifest"
)

// handler converts the value at a path.
type handler func(n *yaml.Node, path string)

// fields are the handlers for the fields of a map. All other fields have no equivalent.
type fields map[string]handler

// descriptive is for fields that do not change what runs in Kubernetes either, like status.
func descriptive(*yaml.Node, string) {}

// readBefore is for fields that others refer to, and that are therefore converted ahead of their map.
func readBefore(*yaml.Node, string) {}

// readAfter is for fields that refer to others, and that are therefore converted after their map.
func readAfter(*yaml.Node, string) {}

func (c *converter) read(n *yaml.Node, path string, known fields) {
	if isNull(n) {
		return
	}
	if n.Kind != yaml.MappingNode {
		c.refuse(n, path, "is not a map")
		return
	}
	seen := map[string]bool{}
	for pair := range slices.Chunk(n.Content, 2) {
		name, value := pair[0], pair[1]
		here := strings.TrimPrefix(path+"."+name.Value, ".")
		switch do := known[name.Value]; {
		case seen[name.Value]:
			c.refuse(name, here, "is given twice")
		case isNull(value):
		case do != nil:
			do(value, here)
		default:
			c.unknownField(name, value, here, known)
		}
		seen[name.Value] = true
	}
}

// isEmpty reports whether a value is what leaving it out means for almost all fields: false, "", an empty list, or a map of such values.
func isEmpty(n *yaml.Node) bool {
	switch n.Kind {
	case yaml.MappingNode:
		for pair := range slices.Chunk(n.Content, 2) {
			if !isEmpty(pair[1]) {
				return false
			}
		}
		return true
	case yaml.SequenceNode:
		return len(n.Content) == 0
	}
	isFalse := (n.Style == 0 || n.Tag == "!!bool") && canonical(n) == "false"
	return n.Value == "" || isNull(n) || isFalse
}

// readFirst converts a field ahead of its map.
func readFirst(n *yaml.Node, path, name string, do handler) {
	if value := manifest.Child(n, name); value != nil && !isNull(value) {
		do(value, path+"."+name)
	}
}

func (c *converter) problem(n *yaml.Node, path, reason string) manifest.Problem {
	object := c.at.kind + "/" + c.at.name
	return manifest.Problem{File: c.at.file, Line: n.Line, Object: object, Problem: meta.Problem{Path: path, Reason: reason}}
}

func (c *converter) refuse(n *yaml.Node, path, format string, args ...any) {
	c.problems = append(c.problems, c.problem(n, path, fmt.Sprintf(format, args...)))
}

func (c *converter) warn(n *yaml.Node, path, format string, args ...any) {
	c.warnings = append(c.warnings, c.problem(n, path, fmt.Sprintf(format, args...)))
}

// refusal returns a handler that refuses a field.
func (c *converter) refusal(reason string) handler {
	return func(n *yaml.Node, path string) { c.refuse(n, path, "%s", reason) }
}

// ignored returns a handler that warns that a field has no effect, unless its value is one of those that say what happens here anyway.
func (c *converter) ignored(why string, kept ...string) handler {
	return c.unless(oneOf(kept...), func(n *yaml.Node, path string) { c.warn(n, path, "has no effect here: %s", why) })
}

// only returns a handler that refuses all values but those that say what happens here anyway.
func (c *converter) only(kept ...string) handler {
	return c.unless(oneOf(kept...), c.refusal("has no equivalent here, except for "+strings.Join(kept, " or ")))
}

func (c *converter) unless(skip func(*yaml.Node) bool, do handler) handler {
	return func(n *yaml.Node, path string) {
		if !skip(n) {
			do(n, path)
		}
	}
}

// oneOf returns a test for some values. "", {} and [] pass, too.
func oneOf(values ...string) func(*yaml.Node) bool {
	return func(n *yaml.Node) bool {
		return len(n.Content) == 0 && (n.Value == "" || slices.Contains(values, canonical(n)))
	}
}

// choice returns a handler that decodes one of some words.
func choice[T ~string](c *converter, to *T, allowed ...string) handler {
	return func(n *yaml.Node, path string) {
		if *to = T(n.Value); !oneOf(allowed...)(n) {
			c.refuse(n, path, "%q is not allowed; use one of %s", n.Value, strings.Join(allowed, ", "))
		}
	}
}

// nested returns a handler that reads a map.
func (c *converter) nested(known fields) handler {
	return func(n *yaml.Node, path string) { c.read(n, path, known) }
}

// exactly is like nested, for maps in which an absent field allows more. It refuses unknown fields even if they are
// empty, and a list item without content.
func (c *converter) exactly(known fields) handler {
	return func(n *yaml.Node, path string) {
		if isNull(n) {
			c.refuse(n, path, "is empty; indent the lines that belong to it")
		}
		for i := 0; n.Kind == yaml.MappingNode && i < len(n.Content); i += 2 {
			if name := n.Content[i]; known[name.Value] == nil {
				c.refuse(name, path+"."+name.Value, "unknown field; the fields here are %s", strings.Join(meta.SortedKeys(known), ", "))
				return
			}
		}
		c.read(n, path, known)
	}
}

// each returns a handler that calls do for the items of a list.
func (c *converter) each(do func(i int, n *yaml.Node, path string)) handler {
	return func(n *yaml.Node, path string) {
		if n.Kind != yaml.SequenceNode {
			c.refuse(n, path, "is not a list")
			return
		}
		for i, item := range n.Content {
			do(i, item, fmt.Sprintf("%s[%d]", path, i))
		}
	}
}

// into returns a handler that decodes a value.
func into[T any](c *converter, to *T) handler {
	return func(n *yaml.Node, path string) {
		if err := n.Decode(to); err != nil {
			c.refuse(n, path, "has the wrong type")
		}
	}
}

// seconds returns a handler that decodes a number of seconds, unless it is 0.
func seconds(c *converter, to **meta.Duration) handler {
	return func(n *yaml.Node, path string) {
		var number int64
		switch into(c, &number)(n, path); {
		case number < 0 || number > math.MaxInt32:
			c.refuse(n, path, "%d is out of range; 0 to %d are allowed", number, math.MaxInt32)
		case number > 0:
			*to = new(meta.Duration(time.Duration(number) * time.Second))
		}
	}
}

// blobs returns a handler that decodes a map of values in base64.
func blobs[T ~[]byte](c *converter, to *map[string]T) handler {
	return func(n *yaml.Node, path string) {
		var texts map[string]string
		into(c, &texts)(n, path)
		*to = map[string]T{}
		for _, name := range meta.SortedKeys(texts) {
			data, err := base64.StdEncoding.DecodeString(strings.Join(strings.Fields(texts[name]), ""))
			if err != nil {
				c.refuse(n, path+"."+name, "is not valid base64")
			}
			(*to)[name] = data
		}
	}
}
