package manifest

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"regexp"
	"strings"

	"go.yaml.in/yaml/v4"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/manifest/customkinds"
	"warren.io/warren/runtime/manifest/textfile"
)

// bytes reads all documents of a file.
func (r *reader) bytes(file string, data []byte) {
	data, err := textfile.Decode(data)
	if bad, ok := errors.AsType[*textfile.Error](err); ok {
		r.fail(file, bad.Line, "%s", bad.Reason)
		return
	}
	r.last, r.variables = bytes.Count(data, []byte("\n"))+1, bytes.Contains(data, []byte("${"))
	if at := nomadJob.FindIndex(data); at != nil && !bytes.Contains(data, []byte("apiVersion")) {
		r.fail(file, bytes.Count(data[:at[0]], []byte("\n"))+1, "%s", ofNomad)
		return
	}
	parts := split(data)
	if len(parts) > MaxDocuments {
		r.fail(file, 1, "holds %d documents; at most %d are read", len(parts), MaxDocuments)
		return
	}
	if expandsTooFar(parts) {
		r.fail(file, 1, "%v", errExpands)
		return
	}
	r.expanded = 0
	for _, p := range parts {
		if !r.full() {
			r.part(file, p)
		}
	}
	if r.expanded > maxFileText {
		r.fail(file, 1, "%v", errExpands)
	}
}

// part is the text of a document; before is the number of lines above it.
type part struct {
	text   []byte
	before int
}

// split splits a stream at document markers. YAML does not allow "---" and "..." at the start of a line for anything else, so that a
// broken document does not hide problems of the next.
func split(data []byte) []part {
	var parts []part
	cur := part{}
	end := func() {
		if hasContent(cur.text) {
			parts = append(parts, cur)
		}
	}
	line := 0
	for text := range bytes.Lines(data) {
		if isMarker(text, "---") || isMarker(text, "...") {
			end()
			cur = part{before: line}
			if text[0] == '.' {
				text = []byte("\n")
			}
		}
		cur.text = append(cur.text, text...)
		line++
	}
	end()
	return parts
}

func isMarker(line []byte, marker string) bool {
	rest, ok := bytes.CutPrefix(line, []byte(marker))
	return ok && (len(rest) == 0 || strings.ContainsRune(" \t\r\n", rune(rest[0])))
}

// hasContent reports whether a text has more than blanks, comments, directives and a marker.
func hasContent(text []byte) bool {
	for line := range bytes.Lines(text) {
		if isMarker(line, "---") {
			line = line[3:]
		}
		if line = bytes.TrimSpace(line); len(line) > 0 && line[0] != '#' && line[0] != '%' {
			return true
		}
	}
	return false
}

// maxUnshown is the number of further problems after which documents are no longer decoded, only to count theirs.
const maxUnshown = 1000

func (r *reader) part(file string, p part) {
	before := r.problems
	values, err := p.values()
	if err != nil {
		r.syntax(file, p, err)
	}
	for _, v := range values {
		for _, doc := range items(v) {
			if r.expanded <= maxFileText && r.problems.More < maxUnshown {
				r.document(file, p.before, doc)
			}
		}
	}
	if line, found := findTemplate(p.text); found != "" && len(r.problems.List) > len(before.List) && !isSecretOrConfig.Match(p.text) {
		r.problems = before // they are consequences
		r.fail(file, p.before+line, "%s is template syntax: render the template first, as with helm template CHART | warrenctl apply -f -", found)
	}
}

// errSurplus means that there is more text after a value. The parser would ignore it.
type errSurplus struct{ line int }

func (errSurplus) Error() string {
	return "the object above has ended; put a line with --- between two objects"
}

// values returns all values in a part: one in YAML, or several in JSON.
func (p part) values() ([]*yaml.Node, error) {
	text := p.text
	if isMarker(text, "---") {
		text = append([]byte("   "), text[3:]...)
	}
	if isJSON(text) {
		return fromJSON(text, yaml.DoubleQuotedStyle), nil
	}
	var all []*yaml.Node
	for dec := yaml.NewDecoder(bytes.NewReader(p.text)); ; {
		n := &yaml.Node{}
		err := dec.Decode(n)
		switch {
		case errors.Is(err, io.EOF) && extentOf(all, map[*yaml.Node]extent{}).isTooLarge():
			return nil, errExpands
		case errors.Is(err, io.EOF):
			return all, nil
		case err != nil && (len(all) > 0 || strings.HasSuffix(err.Error(), "did not find expected <document start>")):
			line, _ := where(err)
			return nil, errSurplus{line}
		case err != nil:
			return nil, err
		}
		all = append(all, n.Content...)
	}
}

// OneValue fails if a decoded text contains more than one value. YAML parsers read the first and ignore the others.
func OneValue(text []byte) error {
	count := 0
	for _, p := range split(text) {
		values, err := p.values()
		if err != nil {
			return err
		}
		count += len(values)
	}
	if count > 1 {
		return fmt.Errorf("it holds %d documents; one is expected", count)
	}
	return nil
}

// items returns the documents in a List, or the document itself.
func items(n *yaml.Node) []*yaml.Node {
	if kind := Child(n, "kind"); kind != nil && kind.Value == meta.ListKind {
		if list := Child(n, "items"); list != nil && list.Kind == yaml.SequenceNode {
			return list.Content
		}
	}
	return []*yaml.Node{n}
}

// Child returns the value of a field of a map, or nil.
func Child(n *yaml.Node, name string) *yaml.Node {
	if n == nil || n.Kind != yaml.MappingNode {
		return nil
	}
	for i := 0; i+1 < len(n.Content); i += 2 {
		if n.Content[i].Value == name {
			return n.Content[i+1]
		}
	}
	return nil
}

// document decodes an object. Line numbers of the node are relative to the part.
func (r *reader) document(file string, before int, n *yaml.Node) {
	if at, why := foreignFormat(n); why != "" {
		r.fail(file, min(before+at.Line, r.last), "%s", why)
		return
	}
	if !r.substitute(file, before, n) {
		return
	}
	n, files := r.cutFiles(n)
	w := &writer{}
	w.node(n, 0)
	r.expanded += w.out.Len()
	if w.bad != "" {
		kind := "kind: "
		if k := Child(n, "kind"); k != nil {
			kind += k.Value
		}
		r.fail(file, min(before+w.line, r.last), "%s", redactReason([]byte(kind), w.bad))
		return
	}
	var places map[string]place
	at := func(path string) place {
		if places == nil {
			places = index(n)
		}
		return find(places, path)
	}
	o, problems := kinds.DecodeStrictFunc(w.out.Bytes(), func(path string) bool { return at(path).plain })
	if c, ok := o.(*v1.Config); ok && files != nil && problems.Err() == nil {
		problems, places = r.addFiles(file, c, files), map[string]place{"": {line: files.Line}}
	}
	if problems.Err() == nil {
		problems.List = customkinds.Validate(o)
	}
	r.take(file, before+n.Line, o, problems, func(path string) int { return before + at(path).line })
	if problems.Err() == nil {
		d := &r.docs[len(r.docs)-1]
		d.findKeys(n, before)
		if revision := Child(Child(n, "metadata"), "revision"); revision != nil && revision.Tag != "!!null" {
			d.Revision = revision.Value
		}
		if _, ok := o.(*v1.CustomResource); ok {
			d.lines = &fieldLines{file, before, index(n)}
		}
	}
	r.warnVariables(file, before, o, n)
}

// take adds an object, or its problems with their lines.
func (r *reader) take(file string, line int, o meta.Object, problems *meta.Problems, lineOf func(string) int) {
	name := ""
	if o != nil {
		name = nameOf(o)
		if k, ok := kinds.ByName(o.Key().Kind); ok && !k.UserWritable() && problems.Err() == nil {
			problems.Add("kind", "%s are created by the cluster itself, not written in manifests", k.Plural)
		}
	}
	if problems.Err() == nil {
		r.docs = append(r.docs, Document{Object: o, File: file, Line: min(line, r.last)})
		return
	}
	for _, p := range problems.List {
		r.problems.add(Problem{File: file, Line: min(lineOf(p.Path), r.last), Object: name, Problem: p})
	}
}

func nameOf(o meta.Object) string { return strings.TrimSuffix(o.Key().String(), "/") }

// reference matches ${NAME}, ${NAME:-default for an empty or missing value}, and $${NAME}, which stands for ${NAME} itself.
var reference = regexp.MustCompile(`\$?\$\{([A-Za-z_][A-Za-z0-9_.-]*)(:-[^}]*)?\}`)

// substitute replaces variables in the strings of a document. Values are strings and cannot add fields. A variable that stands alone
// and without quotes may also become a number or a boolean.
func (r *reader) substitute(file string, before int, n *yaml.Node) (ok bool) {
	if ok = true; r.Values == nil {
		return ok
	}
	added := 0
	var literal []string
	eachText(n, "", func(path string, text *yaml.Node) {
		if !strings.Contains(text.Value, "${") {
			return
		}
		whole := reference.FindString(text.Value) == text.Value
		var escaped []string
		filled := reference.ReplaceAllStringFunc(text.Value, func(found string) string {
			parts := reference.FindStringSubmatch(found)
			if strings.HasPrefix(found, "$$") {
				escaped = append(escaped, parts[1])
				return found[1:]
			}
			value, known := r.Values[parts[1]]
			if added += len(value); value != "" && r.masks(n, path, parts[1]) {
				value = Mask
			}
			switch {
			case added > maxSubstituted:
				return ""
			case parts[2] != "" && value == "":
				return parts[2][2:]
			case known:
				return value
			}
			r.fail(file, min(before+text.Line, r.last), "%s: %s is not defined; write $%s for the literal text", path, found, found)
			ok = false
			return found
		})
		if filled == text.Value {
			return
		}
		literal = append(literal, guardedAmong(escaped, path, filled)...)
		plain := text.Style == 0
		if text.Value, text.Tag = filled, "!!str"; whole && plain && filled != "" && !strings.HasPrefix(filled, "$") {
			text.Tag = PlainTag(filled)
		}
	})
	declareLiteral(n, literal)
	r.expanded += min(added, maxSubstituted)
	if added > maxSubstituted {
		line := min(before+n.Line, r.last)
		r.fail(file, line, "is too large: its variables expand to more than %d MiB", maxSubstituted>>20)
		return false
	}
	return ok
}
