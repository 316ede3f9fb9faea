// Package jsonpath reads values from JSON documents with the useful part of kubectl's JSONPath templates. It checks fields
// against the schema of the documents. Other packages know no schema, so they cannot tell a typo from a field that is not set.
//
//	{.spec.node}   {.items[0].metadata.name}   {.items[*].status.address}   {.a[-1]}   {.a[1:3]}   {.labels['a.b/c']}
//	{.items[?(@.status.phase=="Running")].metadata.name}   {range .items[*]}{.metadata.name}{"\n"}{end}
package jsonpath

import (
	"fmt"
	"io"
	"strings"
)

// Template is text with paths in braces.
type Template struct{ parts []part }

// part is text, a path, or a range with a body.
type part struct {
	text string
	path *Path
	body []part // body of a range over path, otherwise nil
	loop bool
}

// Path leads from a document to any number of values.
type Path struct {
	text  string
	root  bool // starts with $, at the top of the document
	steps []step
}

// step leads from each value to some of its children. Exactly one of its fields is set.
type step struct {
	names  []string // fields
	all    bool     // [*] or .*
	deep   string   // ..name: at any depth
	slice  *slice
	filter *filter
}

// slice is [from:to] or a single index. Negative numbers count from the end.
type slice struct {
	from, to *int
	single   bool
}

// filter selects values for which the comparison is true, or without op those that have left.
type filter struct {
	left, right operand
	op          string
}

// operand is a path relative to the current value, or a constant.
type operand struct {
	path  *Path
	value any
}

// Parse parses a template.
func Parse(text string) (*Template, error) {
	r := &reader{text: text}
	parts, ended, err := r.parts()
	if err == nil && ended {
		err = r.fail("{end} without {range}")
	}
	if err != nil {
		return nil, err
	}
	return &Template{parts}, nil
}

// ParsePath parses a path. Braces and the leading dot are optional.
func ParsePath(text string) (*Path, error) {
	plain := strings.TrimSpace(text)
	if strings.HasPrefix(plain, "{") && strings.HasSuffix(plain, "}") {
		plain = strings.TrimSpace(plain[1 : len(plain)-1])
	}
	if plain != "" && !strings.ContainsRune(".[$@", rune(plain[0])) {
		plain = "." + plain
	}
	r := &reader{text: plain}
	p, err := r.path()
	if err == nil && r.at < len(r.text) {
		err = r.fail("unexpected %q", r.text[r.at:])
	}
	if err == nil && len(p.steps) == 0 {
		err = r.fail("a path is expected, like .metadata.name")
	}
	return p, err
}

// Write expands the template with a document, which consists of maps, slices and plain values.
func (t *Template) Write(w io.Writer, doc any) error {
	var b strings.Builder
	fill(&b, t.parts, doc, doc)
	_, err := io.WriteString(w, b.String())
	return err
}

func fill(b *strings.Builder, parts []part, doc, at any) {
	for _, p := range parts {
		switch {
		case p.path == nil:
			b.WriteString(p.text)
		case p.loop:
			for _, v := range p.path.find(doc, at) {
				fill(b, p.body, doc, v)
			}
		default:
			b.WriteString(Join(p.path.find(doc, at), " "))
		}
	}
}

// Find returns the values that the path leads to, in the order of the document.
func (p *Path) Find(doc any) []any { return p.find(doc, doc) }

// String returns the path as it was written.
func (p *Path) String() string { return p.text }

// Error is a syntax error, or an unknown field, in a path or template.
type Error struct {
	Text, Reason string
}

func (e *Error) Error() string { return fmt.Sprintf("jsonpath %s: %s", e.Text, e.Reason) }
