package compose

import (
	"bytes"
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/compose-spec/compose-go/v2/template"
	"github.com/compose-spec/compose-go/v2/types"
	"go.yaml.in/yaml/v4"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/manifest"
)

// checkFile fails if a file exceeds a limit by itself. It comes before anything else follows the file's aliases.
func checkFile(name string, data []byte, env types.Mapping) error {
	m := &meter{budget: &budget{}, env: env}
	if err := m.file(data); err != nil {
		p := manifest.Problem{File: name, Line: m.line, Problem: meta.Problem{Reason: err.Error()}}
		return &manifest.Problems{List: []manifest.Problem{p}}
	}
	return nil
}

// spendFiles pays for files that the library is about to merge.
func (b *budget) spendFiles(env types.Mapping, files ...types.ConfigFile) error {
	m := &meter{budget: b, env: env, start: b.used}
	for _, f := range files {
		if err := m.file(f.Content); err != nil {
			return err
		}
	}
	return nil
}

// meter walks through files as the library would expand them, and stops when the budget is spent.
type meter struct {
	*budget
	env   types.Mapping
	start size // what was used before the first file
	line  int  // where the walk is
	// marked are the aliases and tags of the current file.
	marked map[*yaml.Node]bool
	// sizes and bases are those of the services of the current document.
	sizes map[string]size
	bases map[string][]string
}

// valuesOfPort is the number of values that the library makes of a port.
const valuesOfPort = 5

func (m *meter) file(data []byte) error {
	m.marked = map[*yaml.Node]bool{}
	var doc yaml.Node
	for dec := yaml.NewDecoder(bytes.NewReader(data)); dec.Decode(&doc) == nil; { // the library reports errors
		if err := m.document(&doc); err != nil {
			return err
		}
		m.merged += m.used.values - m.start.values + valuesOfPort*(m.used.ports-m.start.ports)
		if m.merged > maxMerged {
			return errLimit("merging the files and documents one by one takes more than %d values", maxMerged)
		}
	}
	return nil
}

func (m *meter) document(doc *yaml.Node) error {
	if n := loop(doc, map[*yaml.Node]bool{}); n != nil {
		m.line = n.Line
		return fmt.Errorf("*%s refers to itself", n.Value)
	}
	m.sizes, m.bases = map[string]size{}, map[string][]string{}
	if err := m.node(doc, nil, 0); err != nil {
		return err
	}
	m.line = 0
	for _, name := range meta.SortedKeys(m.bases) {
		if err := m.inherit(name, map[string]bool{}); err != nil {
			return err
		}
	}
	return nil
}

// inherit pays for a copy of each service that one extends.
func (m *meter) inherit(name string, seen map[string]bool) error {
	for _, base := range m.bases[name] {
		if seen[base] {
			continue
		}
		seen[base] = true
		if err := m.spend(m.sizes[base]); err != nil {
			return err
		}
		if err := m.inherit(base, seen); err != nil {
			return err
		}
	}
	return nil
}

// usualPath is the length up to which the path of a value, which the library spells out for each one, is free.
const usualPath = 256

// node pays for a value at a path of keys.
func (m *meter) node(n *yaml.Node, path []string, depth int) error {
	m.line = n.Line
	if n.Alias != nil || n.Tag == "!reset" || n.Tag == "!override" {
		m.marked[n] = true
	}
	switch {
	case depth > maxDepth:
		return errLimit("is nested more than %d levels deep", maxDepth)
	case len(m.marked) > maxEntries:
		return errLimit("has more than %d aliases and tags", maxEntries)
	}
	if err := m.spendAt(path, size{values: 1, text: max(len(strings.Join(path, "."))-usualPath, 0)}); err != nil {
		return err
	}
	n = cmp.Or(n.Alias, n)
	if n.Kind == yaml.ScalarNode {
		return m.scalar(n, path)
	}
	if n.Kind == yaml.MappingNode {
		return m.mapping(n, path, depth)
	}
	for _, item := range n.Content {
		if err := m.node(item, path, depth+1); err != nil {
			return err
		}
	}
	return nil
}

func (m *meter) mapping(n *yaml.Node, path []string, depth int) error {
	if len(n.Content) > 2*maxEntries {
		return errLimit("a map has more than %d keys", maxEntries)
	}
	lines := map[string]int{}
	for pair := range slices.Chunk(n.Content, 2) {
		key := cmp.Or(pair[0].Alias, pair[0])
		m.line = pair[0].Line
		if line, twice := lines[pair[0].Value]; twice { // the decoder would make an error for each pair of them
			return fmt.Errorf("mapping key %q already defined at line %d", key.Value, line)
		}
		lines[pair[0].Value] = m.line
		if err := m.spendAt(path, m.sizeOf(key.Value)); err != nil {
			return err
		}
		below := path
		if key.Tag != "!!merge" {
			below = append(slices.Clip(path), key.Value)
		}
		if err := m.node(pair[1], below, depth+1); err != nil {
			return err
		}
	}
	return nil
}

// sizeOf returns the size of a text. In environment, the bare name of a variable brings its value along.
func (m *meter) sizeOf(text string) size { return size{text: len(text) + len(m.env[text])} }

func (m *meter) scalar(n *yaml.Node, path []string) error {
	text, err := m.filled(n)
	if err != nil {
		return err
	}
	s := m.sizeOf(text)
	switch service, key := serviceOf(path); key {
	case "extends", "extends.service":
		m.bases[service] = append(m.bases[service], path[0]+"."+text)
	case "ports":
		s.ports = portsIn(text)
		if s.ports > v1.MaxNodePortCount {
			return errLimit("a range has %d ports; at most %d are allowed", s.ports, v1.MaxNodePortCount)
		}
	}
	return m.spendAt(path, s)
}

// filled returns a value with its variables replaced. It leaves mistakes and warnings to the library, which knows
// whether the value is used.
func (m *meter) filled(n *yaml.Node) (text string, err error) {
	text = n.Value
	if n.Tag == "!!binary" {
		_ = n.Decode(&text)
	}
	if !strings.Contains(text, "$") {
		return text, nil
	}
	tested := map[string]bool{}
	for _, found := range testsPresence.FindAllStringSubmatch(text, -1) {
		tested[found[1]] = true
	}
	quiet := func(name string) (string, bool) {
		value, ok := m.env[name]
		return value, ok || !tested[name]
	}
	err = m.expand(text, quiet, func(paid template.Mapping) error {
		quoted := size{text: repeated(text)} // the library reports the mistakes of all values together
		text, _ = template.Substitute(text, paid)
		return m.spend(quoted)
	})
	return text, err
}

// testsPresence matches the forms in which a variable that is not set differs from an empty one.
var testsPresence = regexp.MustCompile(`\$\{(\w+)[-+?]`)

// spendAt pays for something at a path, and notes it for those that extend its service.
func (m *meter) spendAt(path []string, s size) error {
	service, _ := serviceOf(path)
	m.sizes[service] = m.sizes[service].plus(s)
	return m.spend(s)
}

// serviceOf splits a path into that of a service or a job, and the rest.
func serviceOf(path []string) (service, key string) {
	if len(path) < 2 || path[0] != "services" && path[0] != "jobs" {
		return "", ""
	}
	return path[0] + "." + path[1], strings.Join(path[2:], ".")
}

// portsIn returns the length of the container's range in an item of ports, or 0 if it has none.
func portsIn(text string) int {
	text, _, _ = strings.Cut(text[strings.LastIndex(text, ":")+1:], "/")
	ends := strings.SplitN(text, "-", 3)
	if len(ends) < 2 {
		return 0
	}
	first, wrongFirst := strconv.ParseInt(ends[0], 10, 32)
	last, wrongLast := strconv.ParseInt(ends[1], 10, 32)
	if wrongFirst != nil || wrongLast != nil {
		return 0
	}
	return max(int(last-first+1), 0)
}
