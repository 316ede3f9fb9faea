package sops

import (
	"fmt"
	"strings"

	"go.yaml.in/yaml/v4"
)

// lines are a dotenv or an INI file without its metadata.
type lines []line

// line is a fixed text and, unless that is all, a value or a comment.
type line struct {
	start string
	node  *yaml.Node
}

// addValue adds a line with a value of a mapping.
func (ls *lines) addValue(to *yaml.Node, start, key, value string) {
	n := text(value)
	to.Content, *ls = append(to.Content, text(key), n), append(*ls, line{start, n})
}

// addComment adds a comment as an empty key of a mapping, whose value does not count for the MAC.
func (ls *lines) addComment(to *yaml.Node, comment string) {
	n := &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!null", HeadComment: comment}
	to.Content, *ls = append(to.Content, text(""), n), append(*ls, line{node: n})
}

func (ls lines) encode(quote func(string) string) []byte {
	var out []byte
	for _, l := range ls {
		if out = append(out, l.start...); l.node != nil {
			out = append(out, l.node.HeadComment+quote(l.node.Value)...)
		}
		out = append(out, '\n')
	}
	return out
}

func splitLines(data []byte) []string {
	return strings.Split(strings.TrimRight(string(data), "\n"), "\n")
}

func parseDotenv(data []byte) (*file, error) {
	var all lines
	root := &yaml.Node{Kind: yaml.MappingNode}
	f := &file{format: formatDotenv, docs: []*yaml.Node{root}, meta: metadata{}}
	for i, l := range splitLines(data) {
		switch key, value, ok := strings.Cut(l, "="); {
		case l == "":
		case l[0] == '#':
			all.addComment(root, l)
		case !ok:
			return nil, fmt.Errorf("line %d is not NAME=value", i+1)
		case strings.HasPrefix(key, "sops_"):
			f.meta[strings.TrimPrefix(key, "sops_")] = value
		default:
			all.addValue(root, key+"=", key, strings.ReplaceAll(value, `\n`, "\n"))
		}
	}
	f.encode = func() ([]byte, error) {
		return all.encode(func(s string) string { return strings.ReplaceAll(s, "\n", `\n`) }), nil
	}
	return f, nil
}

func parseINI(data []byte) (*file, error) {
	var all lines
	name, section := "DEFAULT", &yaml.Node{Kind: yaml.MappingNode}
	root := &yaml.Node{Kind: yaml.MappingNode, Content: []*yaml.Node{text(name), section}}
	f := &file{format: formatINI, docs: []*yaml.Node{root}, meta: metadata{}}
	input := splitLines(data)
	for i := 0; i < len(input); i++ {
		l := input[i]
		key, value, ok := strings.Cut(l, " = ")
		switch {
		case l == "[sops]":
			name = "sops"
		case l == "":
			all = append(all, line{})
		case l[0] == ';' || l[0] == '#':
			all.addComment(section, l)
		case l[0] == '[':
			name, section = strings.Trim(l, "[]"), &yaml.Node{Kind: yaml.MappingNode}
			root.Content, all = append(root.Content, text(name), section), append(all, line{start: l})
		case !ok:
			return nil, fmt.Errorf("line %d is not NAME = value", i+1)
		default:
			first := i
			for strings.HasPrefix(value, `"""`) && !strings.HasSuffix(input[i], `"""`) || i == first && value == `"""` {
				if i++; i == len(input) {
					return nil, fmt.Errorf("the value in line %d is not terminated", first+1)
				}
			}
			value = unquoteINI(strings.Join(append([]string{value}, input[first+1:i+1]...), "\n"))
			if name == "sops" {
				f.meta[strings.TrimSpace(key)] = value
			} else {
				all.addValue(section, key+" = ", unquoteINI(strings.TrimSpace(key)), value)
			}
		}
	}
	for len(all) > 0 && all[len(all)-1] == (line{}) {
		all = all[:len(all)-1]
	}
	f.encode = func() ([]byte, error) { return all.encode(quoteINI), nil }
	return f, nil
}

func unquoteINI(s string) string {
	for _, quote := range []string{`"""`, "`", `"`} {
		if n := len(quote); len(s) >= 2*n && s[:n] == quote && s[len(s)-n:] == quote {
			return s[n : len(s)-n]
		}
	}
	return s
}

func quoteINI(s string) string {
	switch {
	case strings.ContainsAny(s, "\n`"):
		return `"""` + s + `"""`
	case strings.ContainsAny(s, "#;"):
		return "`" + s + "`"
	case strings.TrimSpace(s) != s:
		return `"` + s + `"`
	}
	return s
}

// unquoteDotenv returns the value of a variable without the quotes around all of it.
func unquoteDotenv(s string) string {
	switch {
	case len(s) < 2 || s[0] != s[len(s)-1]:
	case s[0] == '\'':
		return s[1 : len(s)-1]
	case s[0] == '"':
		return strings.NewReplacer(`\\`, `\`, `\"`, `"`, `\$`, `$`).Replace(s[1 : len(s)-1])
	}
	return s
}
