package loader

import (
	"bytes"
	"fmt"
	"slices"

	"go.yaml.in/yaml/v4"

	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/manifest/textfile"
)

// text is a file with manifests of Warren, of Kubernetes, or of both.
type text struct {
	manifest.Text
	values map[string]string
	// parts is nil while the file goes to Warren's reader as a whole.
	parts []*part
}

// part is a section of a file.
type part struct {
	manifest.Section
	format format
	// docs are nil until they are needed, and for a part with a mistake.
	docs   []*yaml.Node
	parsed bool
	// edited is set if docs differ from the text, and by names the files that have changed them.
	edited bool
	by     []string
}

func (l *loader) newText(t manifest.Text, values map[string]string) *text {
	out := &text{Text: t, values: values}
	if !isOnlyWarren(t.Data) && !slices.ContainsFunc(out.split(), func(p *part) bool { return p.format == ofKubernetes }) {
		out.parts = nil
	}
	return out
}

// split returns the parts. A file that cannot be split stays whole, so that the reader reports it.
func (t *text) split() []*part {
	if t.parts != nil {
		return t.parts
	}
	data, err := textfile.Decode(t.Data)
	if sections := manifest.Sections(data); err == nil && len(sections) <= manifest.MaxDocuments {
		for _, s := range sections {
			t.parts = append(t.parts, &part{Section: s, format: formatOfSection(s)})
		}
	}
	return t.parts
}

// documents returns the documents of a part, ready to be edited.
func (p *part) documents() []*yaml.Node {
	if p.parsed {
		return p.docs
	}
	p.parsed = true
	docs, err := p.Documents()
	for i := 0; i < len(docs) && err == nil; i++ {
		docs[i], err = manifest.Expand(docs[i])
	}
	if err == nil { // otherwise the text stays as it is, and its reader reports the mistake
		p.docs = docs
	}
	return p.docs
}

// edit calls a function for each document of a layer. It returns what takes its place, which may be nil, and whether that differs.
func (y *layer) edit(by string, f func(t *text, p *part, doc *yaml.Node) (*yaml.Node, bool)) {
	for _, t := range y.texts {
		for _, p := range t.split() {
			for i, doc := range p.documents() {
				if to, changed := f(t, p, doc); changed {
					if p.docs[i], p.edited = to, true; !slices.Contains(p.by, by) {
						p.by = append(p.by, by)
					}
				}
			}
			p.docs = slices.DeleteFunc(p.docs, func(n *yaml.Node) bool { return n == nil })
		}
	}
}

// origin is where an edited part stands. Its text has other lines, and a name of its own.
type origin struct {
	file string
	line int
	by   []string
}

// render returns the parts of a format as texts. Those that were not edited keep their lines.
func (t *text) render(of format, origins map[string]origin) (out []manifest.Text, err error) {
	if t.parts == nil {
		if of == ofWarren {
			out = append(out, t.Text)
		}
		return out, nil
	}
	var same []byte
	lines := 0
	for _, p := range t.parts {
		switch {
		case p.format != of || p.edited && len(p.docs) == 0:
		case p.edited:
			data, err := encode(p.docs)
			if err != nil {
				return nil, err
			}
			name := fmt.Sprintf("%s:%d", t.Name, p.Before+1)
			origins[name], out = origin{t.Name, p.Before + p.docs[0].Line, p.by}, append(out, manifest.Text{Name: name, Data: data})
		default:
			same = append(same, bytes.Repeat([]byte("\n"), p.Before-lines)...)
			if p.Before > 0 && bytes.HasPrefix(p.Text, []byte("\n")) { // there was the marker ...
				same = append(same, "---"...)
			}
			same, lines = append(same, p.Text...), p.Before+bytes.Count(p.Text, []byte("\n"))
		}
	}
	if same != nil {
		out = slices.Insert(out, 0, manifest.Text{Name: t.Name, Data: same})
	}
	return out, nil
}

func encode(docs []*yaml.Node) ([]byte, error) {
	var all []byte
	for _, doc := range docs {
		data, err := manifest.NodeText(doc)
		if err != nil {
			return nil, err
		}
		all = append(append(all, "---\n"...), data...)
	}
	return all, nil
}
