package compose

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"path/filepath"
	"strings"

	"github.com/compose-spec/compose-go/v2/loader"
	"github.com/compose-spec/compose-go/v2/types"
	"go.yaml.in/yaml/v4"

	"warren.io/warren/runtime/manifest"
)

// extensions returns the values of the keys extends below a node.
func extensions(n *yaml.Node) (all []*yaml.Node) {
	for i, child := range n.Content {
		if n.Kind == yaml.MappingNode && i%2 == 1 && n.Content[i-1].Value == "extends" {
			all = append(all, child)
		} else {
			all = append(all, extensions(child)...)
		}
	}
	return all
}

// extension is the value of extends.
type extension struct {
	File    string `yaml:"file,omitempty"`
	Service string `yaml:"service"`
}

// extend adds the services of other files that a document extends to it.
func (x *includer) extend(ctx context.Context, d types.ConfigDetails, doc *yaml.Node, included []model) error {
	services := manifest.Child(doc, "services")
	if services == nil || services.Kind != yaml.MappingNode {
		return nil
	}
	for _, n := range extensions(doc) {
		e := extension{Service: n.Value}
		if n.Kind != yaml.ScalarNode && n.Decode(&e) != nil || strings.HasPrefix(e.Service, basePrefix) {
			continue
		}
		base, err := x.base(ctx, d, e, included)
		if err != nil {
			return fmt.Errorf("extends: %w", err)
		} else if base == nil || e.File == "" && manifest.Child(services, e.Service) != nil {
			continue
		}
		x.bases++
		name, anchor, hidden := fmt.Sprint(basePrefix, x.bases), n.Anchor, &yaml.Node{}
		text, err := json.Marshal(escaped(base))
		if err := errors.Join(err, yaml.Unmarshal(text, hidden), n.Encode(extension{Service: name})); err != nil {
			return err
		}
		if err := x.budget.spendFiles(nil, types.ConfigFile{Content: text}); err != nil {
			return err
		}
		n.Anchor = anchor
		services.Content = append(services.Content, keyNode(name), hidden.Content[0])
	}
	return nil
}

// base returns the service that an extension names if that is in another file, or else nil.
func (x *includer) base(ctx context.Context, d types.ConfigDetails, e extension, included []model) (base model, err error) {
	if e.File == "" {
		for _, m := range included {
			if s := section(section(m, "services"), e.Service); s != nil {
				base = s
			}
		}
		return base, nil
	}
	f, err := x.read(d, e.File, x.OnExtend)
	if err != nil {
		return nil, err
	}
	name, err := x.budget.substitute(e.Service, d.LookupEnv)
	if err != nil {
		return nil, err
	}
	if f.Content, err = onlyService(f, name); err != nil {
		return nil, err
	}
	if err := new(budget).spendFiles(d.Environment, f); err != nil {
		return nil, fmt.Errorf("%s: %w", e.File, err)
	}
	own := types.ConfigDetails{WorkingDir: filepath.Dir(f.Filename), Environment: d.Environment}
	f.Filename += ": " + name // other services of a file that is being loaded can be extended
	own.ConfigFiles = []types.ConfigFile{f}
	m, err := x.model(ctx, own, func(l *loader.Options) { l.SkipNormalization, l.SkipValidation, l.SkipDefaultValues = true, true, true })
	if base = section(section(m, "services"), name); err == nil && base == nil {
		base = model{}
	}
	return base, err
}

// onlyService returns a file in which only a service and those that it extends name other files.
func onlyService(f types.ConfigFile, name string) ([]byte, error) {
	var doc yaml.Node
	if err := yaml.Unmarshal(f.Content, &doc); err != nil || len(doc.Content) == 0 {
		return nil, fmt.Errorf("%s: %w", filepath.Base(f.Filename), cmp.Or(err, manifest.ErrEmpty))
	}
	top, err := manifest.Expand(doc.Content[0])
	if err != nil {
		return nil, fmt.Errorf("%s: %w", filepath.Base(f.Filename), err)
	}
	all, needed := manifest.Child(top, "services"), &yaml.Node{Kind: yaml.MappingNode}
	for next := name; manifest.Child(needed, next) == nil && manifest.Child(all, next) != nil; {
		needed.Content = append(needed.Content, keyNode(next), manifest.Child(all, next))
		if e := manifest.Child(manifest.Child(all, next), "extends"); e != nil && manifest.Child(e, "file") == nil {
			next = cmp.Or(manifest.Child(e, "service"), e).Value
		}
	}
	if len(needed.Content) == 0 {
		return nil, fmt.Errorf("%s has no service %s", filepath.Base(f.Filename), name)
	}
	return manifest.NodeText(&yaml.Node{Kind: yaml.MappingNode, Content: []*yaml.Node{keyNode("services"), needed}})
}

func keyNode(key string) *yaml.Node {
	return &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!str", Value: key}
}
