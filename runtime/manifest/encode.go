package manifest

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"regexp"
	"strings"

	"go.yaml.in/yaml/v4"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

// YAML encodes objects as documents, with the fields in the order of the API. Read decodes them to the same objects.
func YAML(objects ...meta.Object) ([]byte, error) {
	var b bytes.Buffer
	for i, o := range objects {
		if i > 0 {
			b.WriteString("---\n")
		}
		data, err := meta.Encode(v1.Unwrap(o)) // JSON has the names and formats of all fields
		if err != nil {
			return nil, err
		}
		text, err := dump(data)
		if err != nil {
			return nil, fmt.Errorf("encode %s as YAML: %w", o.Key(), err)
		}
		b.Write(text)
	}
	return b.Bytes(), nil
}

// isJSON reports whether a text consists of JSON values only.
func isJSON(text []byte) bool {
	dec := json.NewDecoder(bytes.NewReader(text))
	for n := 0; ; n++ {
		var v json.RawMessage
		if err := dec.Decode(&v); err != nil {
			return n > 0 && errors.Is(err, io.EOF)
		}
	}
}

// fromJSON converts valid JSON to nodes with line numbers. YAML is not quite a superset of JSON: it rejects surrogate pairs in \u
// escapes, and some characters.
func fromJSON(data []byte, style yaml.Style) []*yaml.Node {
	dec := json.NewDecoder(bytes.NewReader(data))
	dec.UseNumber()
	r := &jsonReader{data: data, dec: dec, line: 1, style: style}
	var all []*yaml.Node
	for dec.More() {
		all = append(all, r.node())
	}
	return all
}

type jsonReader struct {
	data []byte
	dec  *json.Decoder
	at   int64 // lines before this offset are counted
	line int
	// style of strings. Those that need quotes are always quoted.
	style yaml.Style
}

// token returns the next token as a node without content. The syntax is valid.
func (r *jsonReader) token() *yaml.Node {
	t, _ := r.dec.Token()
	next := r.dec.InputOffset()
	r.line += bytes.Count(r.data[r.at:next], []byte("\n"))
	r.at = next
	n := &yaml.Node{Kind: yaml.ScalarNode, Line: r.line}
	switch t := t.(type) {
	case json.Delim:
		n.Kind, n.Tag = yaml.MappingNode, "!!map"
		if t == '[' {
			n.Kind, n.Tag = yaml.SequenceNode, "!!seq"
		}
	case string:
		n.Tag, n.Value, n.Style = "!!str", t, r.style
		if strings.ContainsFunc(t, needsEscape) || yaml11Value.MatchString(t) || HasTrailingSpaces(t) {
			n.Style = yaml.DoubleQuotedStyle
		}
	case json.Number:
		n.Tag, n.Value = "!!float", t.String()
		if !strings.ContainsAny(n.Value, ".eE") {
			n.Tag = "!!int"
		}
	case bool:
		n.Tag, n.Value = "!!bool", fmt.Sprint(t)
	default:
		n.Tag, n.Value = "!!null", "null"
	}
	return n
}

// yaml11Value matches strings that YAML 1.1 reads as something else, and that the encoder does not quote by itself: booleans,
// sexagesimal numbers (12:30:45), and the default value.
var yaml11Value = regexp.MustCompile(`^(?i:y|n|yes|no|on|off|=|[-+]?[0-9][0-9_]*(:[0-5]?[0-9])+(\.[0-9_]*)?)$`)

// HasTrailingSpaces reports whether a text has several lines, of which one ends with a space. The encoder would write
// it as a block, from which editors remove such spaces.
func HasTrailingSpaces(text string) bool {
	return strings.Contains(text, "\n") && strings.Contains(text+"\n", " \n")
}

// needsEscape reports whether a character does not survive in YAML without quotes.
func needsEscape(c rune) bool {
	return c < ' ' && c != '\n' || c >= 0x7f && c <= 0xa0 || c == 0x2028 || c == 0x2029 || c == 0xfeff
}

func (r *jsonReader) node() *yaml.Node {
	n := r.token()
	if n.Kind == yaml.ScalarNode {
		return n
	}
	for r.dec.More() {
		n.Content = append(n.Content, r.node()) // keys and values alternate
	}
	_, _ = r.dec.Token() // the closing bracket
	return n
}

// Unmarshal decodes a value in YAML or JSON like encoding/json, and rejects unknown fields. It is not for objects.
func Unmarshal(text []byte, into any) error {
	var n yaml.Node
	if err := yaml.Unmarshal(text, &n); err != nil {
		return err
	}
	if n.Kind == 0 {
		return nil
	}
	var v any
	if err := n.Decode(&v); err != nil { // detects duplicate keys
		return err
	}
	w := &writer{}
	if w.node(n.Content[0], 0); w.bad != "" {
		return fmt.Errorf("line %d: %s", w.line, w.bad)
	}
	dec := json.NewDecoder(&w.out)
	dec.DisallowUnknownFields()
	return dec.Decode(into)
}

// Marshal encodes a value as YAML like encoding/json, with sorted fields.
func Marshal(v any) ([]byte, error) {
	data, err := json.Marshal(v)
	if err != nil {
		return nil, err
	}
	var sorted any
	dec := json.NewDecoder(bytes.NewReader(data))
	dec.UseNumber()
	if err := dec.Decode(&sorted); err != nil {
		return nil, err
	}
	if data, err = json.Marshal(sorted); err != nil {
		return nil, err
	}
	return dump(data, yaml.WithCompactSeqIndent(true))
}

// dump returns a value in JSON as YAML. It folds no line, so that each value can be searched for.
func dump(data []byte, more ...yaml.Option) ([]byte, error) {
	layout := yaml.Options(yaml.WithV3Defaults(), yaml.WithIndent(2), yaml.WithLineWidth(-1))
	return yaml.Dump(fromJSON(data, 0)[0], layout, yaml.Options(more...))
}
