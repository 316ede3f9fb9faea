package compose

import (
	"strings"

	"github.com/compose-spec/compose-go/v2/template"
	"github.com/compose-spec/compose-go/v2/transform"
	"go.yaml.in/yaml/v4"

	"warren.io/warren/apis/meta"
	"warren.io/warren/runtime/manifest"
)

// entryError is an error of the library with the place of the entry that causes it.
type entryError struct{ problem manifest.Problem }

func (e *entryError) Error() string { return e.problem.String() }

// locateShortSyntax adds the place to an error about an entry like "8080:80", for which the library names none. It
// looks for the entry that causes the same error on its own, and returns other errors as they are.
func (c *converter) locateShortSyntax(err error, lookup template.Mapping) error {
	if manifest.IsProblem(err) {
		return err
	}
	for _, file := range c.sources {
		var top struct {
			Services map[string]map[string]yaml.Node `yaml:"services"`
		}
		_ = file.top.Decode(&top) // the library reports errors
		for _, name := range meta.SortedKeys(top.Services) {
			for _, key := range []string{"ports", "volumes", "devices"} {
				for _, entry := range unaliased(new(top.Services[name][key])).Content {
					own := c.parseEntry(key, unaliased(entry), lookup)
					if own != nil && strings.HasSuffix(err.Error(), own.Error()) {
						problem := meta.Problem{Path: "services." + name + "." + key, Reason: own.Error()}
						return &entryError{manifest.Problem{File: file.Name, Line: entry.Line, Problem: problem}}
					}
				}
			}
		}
	}
	return err
}

// parseEntry returns the library's error for the short syntax of one entry in a list of a service.
func (c *converter) parseEntry(key string, entry *yaml.Node, lookup template.Mapping) error {
	if entry.Kind != yaml.ScalarNode {
		return nil
	}
	text, err := c.budget.substitute(entry.Value, lookup)
	if err == nil {
		_, err = transform.Canonical(model{"services": model{"a": model{key: []any{text}}}}, false)
	}
	return err
}

func unaliased(n *yaml.Node) *yaml.Node {
	if n.Kind == yaml.AliasNode {
		return n.Alias
	}
	return n
}
