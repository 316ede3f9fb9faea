package sops

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strconv"

	"go.yaml.in/yaml/v4"

	"warren.io/warren/runtime/manifest"
)

// parseJSON also reads what SOPS makes of a file in none of its formats: an object with the one key data.
func parseJSON(data []byte, isJSON bool) (*file, error) {
	dec := json.NewDecoder(bytes.NewReader(data))
	dec.UseNumber()
	root, err := jsonNode(dec, 0)
	if err != nil {
		return nil, err
	}
	if _, err := dec.Token(); !errors.Is(err, io.EOF) {
		return nil, errors.New("unexpected text after its end")
	}
	f := &file{format: formatJSON, docs: []*yaml.Node{root}}
	f.takeMetadata(root)
	if content := manifest.Child(root, "data"); !isJSON && len(root.Content) == 2 && content != nil && content.Kind == yaml.ScalarNode {
		f.format, f.encode = formatBinary, func() ([]byte, error) { return []byte(content.Value), nil }
		return f, nil
	}
	f.encode = func() ([]byte, error) {
		var out bytes.Buffer
		if json.Indent(&out, appendJSON(nil, f.docs[0]), "", "\t") != nil {
			return nil, errors.New("it cannot be written as JSON") // the error would quote a value
		}
		return append(out.Bytes(), '\n'), nil
	}
	return f, nil
}

// jsonNode reads a value and keeps the order of its keys, on which the MAC depends.
func jsonNode(dec *json.Decoder, depth int) (*yaml.Node, error) {
	if depth > maxDepth {
		return nil, fmt.Errorf("it is nested more than %d levels deep", maxDepth)
	}
	token, err := dec.Token()
	if err != nil {
		return nil, err
	}
	switch t := token.(type) {
	case string:
		return text(t), nil
	case json.Number:
		return &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!float", Value: t.String()}, nil
	case bool:
		return &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!bool", Value: strconv.FormatBool(t)}, nil
	case nil:
		return &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!null", Value: "null"}, nil
	}
	n := &yaml.Node{Kind: yaml.MappingNode}
	if token == json.Delim('[') {
		n.Kind = yaml.SequenceNode
	}
	for dec.More() {
		item, err := jsonNode(dec, depth+1)
		if err != nil {
			return nil, err
		}
		n.Content = append(n.Content, item)
	}
	_, err = dec.Token()
	return n, err
}

func appendJSON(out []byte, n *yaml.Node) []byte {
	if n.Kind == yaml.ScalarNode {
		if n.Tag != "!!str" && n.Tag != "!!timestamp" {
			return append(out, n.Value...)
		}
		quoted, _ := json.Marshal(n.Value) // cannot fail
		return append(out, quoted...)
	}
	brackets := "[]"
	if n.Kind == yaml.MappingNode {
		brackets = "{}"
	}
	out = append(out, brackets[0])
	for i, item := range n.Content {
		if n.Kind == yaml.MappingNode && i%2 == 1 {
			out = append(out, ':')
		} else if i > 0 {
			out = append(out, ',')
		}
		out = appendJSON(out, item)
	}
	return append(out, brackets[1])
}
