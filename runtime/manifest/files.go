package manifest

import (
	"slices"

	"go.yaml.in/yaml/v4"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

// Listing says what the YAML and JSON files of a tree have turned out to be.
type Listing struct {
	// Manifests are the files that describe objects, in any format. Others are the rest.
	Manifests, Others []string
	// Links are the links through which directories were searched.
	Links []string
	// Skipped are those of Others that were passed over: they are not blank, and nothing else uses them. Broken links are among them.
	Skipped []string
	// Empty are those of Others that have no bytes, and files of variables without any.
	Empty []string
	// Projects are the names of the Compose projects.
	Projects []string
	// Warnings are probable mistakes, and what has no effect.
	Warnings []Problem
	// Asked is what warnings have asked for, whether or not the cluster gives it.
	Asked []Grant
}

// cutFiles returns a document without spec.files, and that list, if it is a Config that has one.
func (r *reader) cutFiles(n *yaml.Node) (rest, files *yaml.Node) {
	kind, spec := Child(n, "kind"), Child(n, "spec")
	if files = Child(spec, "files"); r.Files == nil || files == nil || kind == nil || kind.Value != v1.ConfigKind.Name {
		return n, nil
	}
	top, without := *n, *spec
	i := slices.Index(spec.Content, files)
	without.Content = slices.Delete(slices.Clone(spec.Content), i-1, i+1)
	top.Content = slices.Clone(n.Content)
	top.Content[slices.Index(n.Content, spec)] = &without
	return &top, files
}

// addFiles adds the files in a list to a Config.
func (r *reader) addFiles(file string, c *v1.Config, list *yaml.Node) *meta.Problems {
	p := &meta.Problems{}
	var entries []string
	if list.Decode(&entries) != nil {
		p.Add("spec.files", "write a list like [nginx.conf, index.html=pages/north.html]")
		return p
	}
	files, err := r.Files(file, entries)
	if err != nil {
		p.Add("spec.files", "%v", err)
	}
	own, _ := v1.ValuesOf(c) // only a Secret can fail
	for _, key := range meta.SortedKeys(files) {
		if _, twice := own[key]; twice {
			p.Add("spec.files", "%s is in data, too", key)
		}
		c.Spec.Put(key, files[key])
	}
	if p.Err() == nil {
		c.Validate(p)
	}
	return p
}
