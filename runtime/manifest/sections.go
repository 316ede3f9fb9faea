package manifest

import (
	"bytes"
	"errors"
	"strings"
	"time"

	"go.yaml.in/yaml/v4"
)

// Section is the text between two document markers.
type Section struct {
	Text []byte
	// Before is the number of lines above it.
	Before int
}

// Sections splits a decoded text. One whose aliases expand too far stays whole, so that Documents refuses it.
func Sections(text []byte) (all []Section) {
	parts := split(text)
	if len(parts) > 1 && expandsTooFar(parts) {
		return []Section{{Text: text}}
	}
	for _, p := range parts {
		all = append(all, Section{p.text, p.before})
	}
	return all
}

// Documents parses a section. There are several in a List, or in JSON. Their lines are relative to the section.
func (s Section) Documents() (all []*yaml.Node, err error) {
	values, err := part{s.Text, s.Before}.values()
	for _, v := range values {
		all = append(all, items(v)...)
	}
	return all, err
}

// Substitute replaces variables in a document of another format, as Values does. Mistakes are returned as *Problems.
func Substitute(file string, s Section, doc *yaml.Node, values map[string]string) error {
	return Reader{Values: values}.Substitute(file, s, doc)
}

// Substitute is like the function of that name, with the Values of a Reader.
func (x Reader) Substitute(file string, s Section, doc *yaml.Node) error {
	r := &reader{Reader: x, last: s.Before + bytes.Count(s.Text, []byte("\n")) + 1}
	r.substitute(file, s.Before, doc)
	return r.problems.err()
}

// NodeText returns a text that parses to the values of a node. It changes the styles in which the encoder would not keep them: in braces it
// quotes an empty value and ${NAME}, which makes them texts, and it adds lines to folded texts.
func NodeText(n *yaml.Node) ([]byte, error) {
	restyle(n)
	return yaml.Marshal(n)
}

func restyle(n *yaml.Node) {
	n.Style &^= yaml.FlowStyle
	n.HeadComment, n.LineComment, n.FootComment = "", "", ""
	if n.Kind == yaml.ScalarNode && (n.Style&(yaml.LiteralStyle|yaml.FoldedStyle) != 0 || strings.Contains(n.Value, "\n")) {
		n.Style = n.Style&yaml.TaggedStyle | yaml.DoubleQuotedStyle
	}
	for _, child := range n.Content {
		restyle(child)
	}
}

// Expand returns a copy of a node without aliases and merge keys, in which a change has an effect in one place only.
func Expand(n *yaml.Node) (*yaml.Node, error) {
	if extentOf([]*yaml.Node{n}, map[*yaml.Node]extent{}).isTooLarge() {
		return nil, errExpands
	}
	w, left := &writer{}, maxIndexed
	out := w.expand(n, 0, &left)
	if w.bad != "" {
		return nil, errors.New(w.bad)
	}
	return out, nil
}

func (w *writer) expand(n *yaml.Node, depth int, left *int) *yaml.Node {
	n = resolve(n)
	out := &yaml.Node{Kind: n.Kind, Style: n.Style, Tag: n.Tag, Value: n.Value, Line: n.Line, Column: n.Column}
	switch *left--; {
	case w.bad != "":
	case depth > maxDepth:
		w.fail(n, "is nested more than %d levels deep", maxDepth)
	case *left < 0:
		w.fail(n, "is too large: its aliases expand to more than %d values", maxIndexed)
	case n.Kind == yaml.MappingNode:
		for _, e := range w.entries(n, depth) {
			out.Content = append(out.Content, w.expand(e.key, depth+1, left), w.expand(e.value, depth+1, left))
		}
	default:
		for _, item := range n.Content {
			out.Content = append(out.Content, w.expand(item, depth+1, left))
		}
	}
	return out
}

// PlainTag returns the tag of a value that is written without quotes. Node.ShortTag takes any such value for a string.
func PlainTag(value string) string {
	var typed any
	if n := (yaml.Node{Kind: yaml.ScalarNode, Value: value}); value == "<<" || n.Decode(&typed) != nil {
		return "!!str"
	}
	switch typed.(type) {
	case nil:
		return "!!null"
	case bool:
		return "!!bool"
	case int, int64, uint64:
		return "!!int"
	case float64:
		return "!!float"
	case time.Time:
		return "!!timestamp"
	}
	return "!!str"
}
