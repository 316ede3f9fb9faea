package sops

import (
	"bytes"
	"crypto/cipher"
	"errors"
	"io"
	"strings"
	"unicode/utf8"

	"go.yaml.in/yaml/v4"

	"warren.io/warren/runtime/manifest"
)

func parseYAML(data []byte) (*file, error) {
	f := &file{format: formatYAML}
	f.encode = f.encodeYAML
	for dec := yaml.NewDecoder(bytes.NewReader(data)); ; {
		var doc yaml.Node
		if err := dec.Decode(&doc); errors.Is(err, io.EOF) {
			return f, nil
		} else if err != nil {
			return nil, err
		}
		for _, root := range doc.Content {
			f.takeMetadata(root)
			root.HeadComment = strings.TrimSpace(doc.HeadComment + "\n" + root.HeadComment)
			f.docs = append(f.docs, root)
		}
	}
}

// encodeYAML has the layout of sops decrypt, so that errors name the lines which users see in sops edit.
func (f *file) encodeYAML() ([]byte, error) {
	var out bytes.Buffer
	enc, err := yaml.NewDumper(&out, yaml.WithV3Defaults(), yaml.WithLineWidth(-1))
	if err != nil {
		return nil, err
	}
	for _, doc := range f.docs {
		if enc.Dump(doc) != nil {
			return nil, errors.New("it cannot be written as YAML") // the error may quote a value
		}
	}
	err = enc.Close()
	return out.Bytes(), err
}

// set replaces an encrypted value by a text of a type of SOPS.
func (v *value) set(kind, text string) {
	v.node.Tag, v.node.Value, v.node.Style = tags[kind], text, 0
	switch {
	case kind == "float":
		v.node.Tag = "" // 2 would be written as !!float 2
	case !utf8.ValidString(text):
		v.node.Tag = "" // the encoder chooses base64
	case manifest.HasTrailingSpaces(text):
		v.node.Style = yaml.DoubleQuotedStyle // as SOPS writes it
	}
}

// liftComments makes comments of the items of lists that are encrypted comments.
func liftComments(n *yaml.Node) {
	kept, comment := n.Content[:0], ""
	for _, item := range n.Content {
		if s := parseSealed(item.Value); n.Kind == yaml.SequenceNode && s != nil && s.kind == kindComment {
			comment += "#" + s.text + "\n"
			continue
		}
		item.HeadComment, comment = strings.TrimSpace(comment+item.HeadComment), ""
		liftComments(item)
		kept = append(kept, item)
	}
	n.Content = kept
}

// eachComment calls do with the comments below a node.
func eachComment(n *yaml.Node, path []string, do func(comment *string, path []string)) {
	for _, comment := range []*string{&n.HeadComment, &n.LineComment, &n.FootComment} {
		if *comment != "" {
			do(comment, path)
		}
	}
	for i, child := range n.Content {
		if n.Kind == yaml.MappingNode {
			eachComment(child, append(path, n.Content[i&^1].Value), do)
		} else {
			eachComment(child, path, do)
		}
	}
}

// openComments decrypts the comments of a file. The MAC does not cover them, so one that cannot be decrypted stays as it is, as in SOPS.
func (f *file) openComments(key cipher.Block) {
	for _, doc := range f.docs {
		eachComment(doc, nil, func(comment *string, path []string) {
			lines := strings.Split(*comment, "\n")
			for i, line := range lines {
				marker, rest, _ := strings.Cut(line, "ENC[")
				s := parseSealed("ENC[" + rest)
				for n := len(path); s != nil && n >= 0; n-- { // it belongs to one of the mappings around it
					if plain, ok := s.open(key, placeOf(path[:n])); ok {
						lines[i] = marker + plain
						break
					}
				}
			}
			*comment = strings.Join(lines, "\n")
		})
	}
}
