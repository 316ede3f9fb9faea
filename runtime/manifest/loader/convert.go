package loader

import (
	"bytes"
	"cmp"
	"errors"
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/compose"
	"warren.io/warren/runtime/kubernetes"
	"warren.io/warren/runtime/manifest"
)

// project is a Compose project that has not been converted.
type project struct {
	files  []manifest.Text
	values map[string]string
	images []image
	// byName is set if its files were given by name, listed if a kustomization has it, and isMain if it lies in the only directory.
	byName, listed, isMain bool
	// guessed is set if its file has an unusual name, and nothing names it.
	guessed bool

	out *compose.Project
	err error
}

// convert turns a layer into objects.
func (l *loader) convert(all layer) {
	c := &conversion{loader: l, origins: map[string]origin{}}
	for _, t := range all.texts {
		if !l.isFull() && !c.isSpent() && l.ctx.Err() == nil {
			c.noteValues(t)
			c.warren(t)
			c.collect(t)
		}
	}
	for _, g := range all.generated {
		c.generate(g)
	}
	c.kubernetes()
	if c.masked == nil { // a project masks itself
		c.compose(all.projects)
	}
}

// conversion converts manifests.
type conversion struct {
	*loader
	origins map[string]origin
	// theirs are the texts of Kubernetes. They are converted together, since their objects refer to each other.
	theirs []manifest.Text
	// expanded counts the bytes that were made of the files.
	expanded int
}

// locate returns the place in the files for a place in a text.
func (c *conversion) locate(p manifest.Problem) manifest.Problem {
	if o, edited := c.origins[p.File]; edited {
		if p.File, p.Line = o.file, o.line; len(o.by) > 0 && p.Reason != "" {
			p.Reason += " (as changed by " + strings.Join(o.by, ", ") + ")"
		}
	}
	return p
}

func (c *conversion) reportAt(file string, err error) {
	if all := (*manifest.Problems)(nil); errors.As(err, &all) {
		for i, p := range all.List {
			all.List[i] = c.locate(p)
		}
	}
	if !errors.Is(err, manifest.ErrEmpty) {
		c.report(file, err)
	}
}

func (c *conversion) warnAt(p manifest.Problem) { c.out.Warnings = append(c.out.Warnings, c.locate(p)) }

// warren decodes Warren's manifests in a file.
func (c *conversion) warren(t *text) {
	texts, err := t.render(ofWarren, c.origins)
	if c.report(t.Name, err); len(texts) == 0 {
		return
	}
	r := manifest.Reader{Values: t.values, Masked: c.masked, Warn: c.warnAt, Files: func(_ string, entries []string) (map[string][]byte, error) {
		c.out.Converted = true
		return c.readFiles(t.Name, entries)
	}}
	docs, err := r.Parse(texts...)
	c.reportAt(t.Name, err)
	c.spendObjects(t.Name, manifest.Objects(docs))
	c.addDocuments(docs)
	c.out.Converted = c.out.Converted || t.values != nil
}

// collect notes the manifests of Kubernetes in a file.
func (c *conversion) collect(t *text) {
	substituted := 0
	for _, p := range t.parts {
		if p.format != ofKubernetes {
			continue
		}
		if t.values != nil && (p.edited || bytes.Contains(p.Text, []byte("${"))) {
			for _, doc := range p.documents() {
				c.report(t.Name, manifest.Reader{Values: t.values, Masked: c.masked}.Substitute(t.Name, p.Section, doc))
				p.edited = true
				substituted += manifest.ExpandedSize(doc)
				if substituted > maxSubstitutedFile {
					c.fail(t.Name, 1, "is too large: its variables expand to more than %d MiB", maxSubstitutedFile>>20)
					c.spend(t.Name, substituted)
					return
				}
			}
		}
		c.spend(t.Name, p.expandedSize())
	}
	texts, err := t.render(ofKubernetes, c.origins)
	c.report(t.Name, err)
	c.theirs = append(c.theirs, texts...)
}

func (c *conversion) kubernetes() {
	if len(c.theirs) == 0 || c.isSpent() {
		return
	}
	c.out.Converted = true
	first := c.locate(manifest.Problem{File: c.theirs[0].Name}).File
	docs, warnings, err := kubernetes.ConvertDocuments(c.theirs)
	c.reportAt(first, err)
	if c.MostBytes != 0 { // variables from ConfigMaps have a limit of their own, which may be higher
		c.spendObjects(first, manifest.Objects(docs))
	}
	for _, p := range warnings {
		c.warnAt(p)
	}
	c.addDocuments(docs)
}

func (c *conversion) addDocuments(docs []manifest.Document) {
	for _, d := range docs {
		if at, edited := c.origins[d.File]; edited { // the lines within it are those of no file
			d = manifest.Document{Object: d.Object, File: at.file, Line: at.line}
		}
		c.out.Documents = append(c.out.Documents, d)
	}
}

// compose converts projects, except those that are a part of another one.
func (c *conversion) compose(all []*project) {
	load := compose.Load
	if c.OnlyOutlines {
		load = compose.Outline
	}
	for _, p := range all {
		if c.ctx.Err() != nil || c.isSpent() {
			return
		}
		p.out, p.err = load(c.ctx, p.files, c.composeOptions(p))
		if p.err == nil {
			c.spendObjects(p.files[0].Name, p.out.Objects)
		}
	}
	dirs := map[string]string{}
	for _, p := range all {
		first := p.files[0].Name
		// Projects that include each other have failed, and must not vanish.
		if c.isPart(p) && !errors.Is(p.err, compose.ErrCycle) {
			continue
		}
		if c.report(first, p.err); p.err != nil {
			continue
		}
		if other, twice := dirs[p.out.Name]; twice {
			clash := problem(first, 0, "is the project %s, and so is %s; give one of them another name: in the file",
				p.out.Name, other)
			clash.Duplicate = true
			c.add(clash)
			continue
		}
		dirs[p.out.Name] = first
		c.addProject(p)
	}
}

// isPart reports whether a project only exists for another one. That takes single services with extends, and leaves the project to itself,
// unless it is a file that docker compose would not find.
func (l *loader) isPart(p *project) bool {
	first := l.tree.abs(p.files[0].Name)
	return !p.byName && (l.included[first] || l.extended[first] && p.guessed)
}

func (l *loader) composeOptions(p *project) compose.Options {
	o := compose.Options{Env: slices.Clone(l.Env), Profiles: l.Profiles, Tree: l.tree, Strict: l.FS != nil}
	o.Deployed = l.Deployed
	if l.SendsImages && l.FS == nil {
		o.Large = largeTree{decrypt: l.tree.open}
	}
	noteIn := func(all map[string]bool) func(string) {
		return func(name string) {
			if !slices.ContainsFunc(p.files, func(t manifest.Text) bool { return l.tree.abs(t.Name) == name }) {
				all[name] = true
			}
		}
	}
	o.OnInclude, o.OnExtend = noteIn(l.included), noteIn(l.extended)
	if p.byName {
		o.Name, o.EnvFiles = l.Project, l.EnvFiles
	}
	for _, name := range meta.SortedKeys(p.values) {
		o.Env = append(o.Env, name+"="+p.values[name])
	}
	return o
}

func (l *loader) addProject(p *project) {
	l.out.Converted, l.out.Projects = true, append(l.out.Projects, p.out.Name)
	l.out.Warnings = append(l.out.Warnings, p.out.Warnings...)
	l.out.projects = append(l.out.projects, p.out)
	if p.byName || p.isMain {
		l.out.Project = p.out
	}
	for _, o := range p.out.Objects {
		switch o := o.(type) {
		case *v1.Volume:
			if !p.byName || l.FS != nil { // otherwise the project is a set of its own, and warrenctl knows what to keep
				o.Metadata.Annotate(manifest.AnnotationProject, p.out.Name)
			}
		case *v1.Service:
			for _, i := range p.images {
				o.Spec.Image = i.apply(o.Spec.Image)
			}
		}
		file, line := p.out.Place(o.Key())
		l.out.Documents = append(l.out.Documents, manifest.Document{Object: o, File: cmp.Or(file, p.files[0].Name), Line: line})
	}
}
