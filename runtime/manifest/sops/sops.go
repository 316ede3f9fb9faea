// Package sops reads files that SOPS has encrypted with age, and keeps their values out of everything but Secrets.
//
// Parsers quote their input in errors, expand variables in it, and copy it into objects that every viewer can read. So a tree is
// loaded twice. Its objects and messages come from files with a token in place of each value. Only the values of its
// Secrets come from the decrypted files.
package sops

import (
	"bytes"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"warren.io/warren/apis/meta"
	"warren.io/warren/runtime/manifest/textfile"
)

// file is an encrypted file. All formats have the same tree, as in SOPS.
type file struct {
	format format
	docs   []*yaml.Node // without the metadata
	meta   metadata
	// encode returns the text of docs, as they are by then.
	encode func() ([]byte, error)
	values []*value
}

type format int

const (
	formatYAML format = iota
	formatJSON
	formatDotenv
	formatINI
	formatBinary
)

// value is a scalar of a file.
type value struct {
	node *yaml.Node
	doc  int
	path []string // the keys that lead to it; lists do not count
	// sealed is the value as the file has it, if it is encrypted. plain is its text, once the file is open.
	sealed *sealed
	plain  string
}

func (v *value) name() string { return strings.Join(v.path, ".") }

// maxDepth limits the nesting of a file, and with it the cost of each value.
const maxDepth = 64

var (
	hasSealedValue = meta.Pattern(`[:=-][ \t]*["']?ENC\[AES256_GCM,`)
	isDotenv       = meta.Pattern(`(?m)^[^\s=:#]+=ENC\[AES256_GCM,`)
	isINI          = meta.Pattern(`(?m)^(\[sops\]\r?$|[^\s=:#][^\n=:]* = ENC\[AES256_GCM,)`)
)

// parse returns nil for a file that is not encrypted. The content decides, since SOPS can be told to use any format for any name.
func parse(name string, data []byte) (*file, error) {
	if text, err := textfile.Decode(data); err == nil {
		data = text
	}
	return parseExactly(name, bytes.ReplaceAll(data, []byte("\r\n"), []byte("\n")))
}

// parseExactly is parse without regard for what an editor or git may have done to the encrypted file.
func parseExactly(name string, data []byte) (*file, error) {
	if !bytes.Contains(data, []byte("ENC[AES256_GCM,")) || !hasSealedValue().Match(data) || strings.EqualFold(path.Ext(name), ".md") {
		return nil, nil
	}
	f, err := parseFormat(name, data)
	for i := 0; err == nil && i < len(f.docs); i++ {
		err = f.collect(i, f.docs[i], nil, 0)
	}
	switch {
	case err != nil:
		return nil, fmt.Errorf("it has values that SOPS has encrypted, but is damaged: %w", err)
	case f.meta["mac"] != "":
		return f, nil
	case slices.ContainsFunc(f.values, func(v *value) bool { return v.sealed != nil }):
		return nil, errors.New("it has values that SOPS has encrypted, but not the section sops with their key; " +
			"is it truncated, or were they copied from another file?")
	}
	return nil, nil // it only quotes an encrypted file
}

func parseFormat(name string, data []byte) (*file, error) {
	switch {
	case isDotenv().Match(data):
		return parseDotenv(data)
	case isINI().Match(data):
		return parseINI(data)
	case bytes.HasPrefix(bytes.TrimSpace(data), []byte("{")):
		f, err := parseJSON(data, strings.EqualFold(path.Ext(name), ".json"))
		if ext := strings.ToLower(path.Ext(name)); err == nil || ext != ".yaml" && ext != ".yml" {
			return f, err
		}
	}
	return parseYAML(data)
}

// collect finds the values below a node, in the order of the MAC.
func (f *file) collect(doc int, n *yaml.Node, keys []string, depth int) error {
	if depth > maxDepth {
		return fmt.Errorf("it is nested more than %d levels deep", maxDepth)
	}
	switch n.Kind {
	case yaml.ScalarNode:
		v := &value{node: n, doc: doc, path: slices.Clone(keys)}
		if strings.HasPrefix(n.Value, "ENC[AES256_GCM,") {
			if v.sealed = parseSealed(n.Value); v.sealed == nil {
				return fmt.Errorf("the value of %s is incomplete", v.name())
			}
		}
		f.values = append(f.values, v)
	case yaml.MappingNode:
		for i := 0; i+1 < len(n.Content); i += 2 {
			if err := f.collect(doc, n.Content[i+1], append(keys, n.Content[i].Value), depth+1); err != nil {
				return err
			}
		}
	case yaml.AliasNode:
		if len(f.meta) > 0 { // the MAC would not cover it
			return fmt.Errorf("line %d has an alias, which SOPS does not write", n.Line)
		}
	default:
		for _, item := range n.Content {
			if err := f.collect(doc, item, keys, depth+1); err != nil {
				return err
			}
		}
	}
	return nil
}

// takeMetadata removes the section sops from a document. All documents of a file have the same one.
func (f *file) takeMetadata(doc *yaml.Node) {
	for i := 0; doc.Kind == yaml.MappingNode && i+1 < len(doc.Content); i += 2 {
		if key := doc.Content[i]; key.Value == "sops" && doc.Content[i+1].Kind == yaml.MappingNode {
			if f.meta == nil {
				f.meta = metadata{}
				f.meta.add("", doc.Content[i+1], 0)
			}
			doc.Content, doc.FootComment = slices.Delete(doc.Content, i, i+2), key.HeadComment
			return
		}
	}
}

func text(s string) *yaml.Node { return &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!str", Value: s} }
