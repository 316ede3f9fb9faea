// Package loader reads a tree of files in all formats that Warren knows: its own manifests, Compose projects, Kubernetes manifests, and
// kustomizations that combine and patch them. warrenctl, git sources, the kiosk's directory and bundles all use it, so the same files are
// the same objects by every way in.
//
// A directory is searched for YAML and JSON files. Those that are no manifests are passed over and listed; those of which that cannot be
// told, since they are unreadable, are mistakes. With any mistake there are no objects. The loader writes nothing to disk.
package loader

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/compose"
	"warren.io/warren/runtime/internal/osfile"
	"warren.io/warren/runtime/manifest"
)

// Options configure Load. The zero value reads files of this machine.
type Options struct {
	// FS, if not nil, has all files. Then nothing else is read, and links cannot lead out of it.
	FS fs.FS
	// ModesUnknown says that the modes in FS are made up, so that each file may be one that only its owner can read.
	ModesUnknown bool
	// AsCommitted sees the files of this machine as git would store them: without owners, and with its modes.
	AsCommitted bool
	// Name is the name of the top directory of FS. A Compose project in there is called so, unless it has a name.
	Name string
	// Stdin is read for the path "-".
	Stdin io.Reader
	// Recursive includes subdirectories.
	Recursive bool
	// Values, if not nil, replace ${KEY} in all formats. They take precedence over the values of kustomizations, and over .env.
	Values map[string]string
	// PublicValues says that every viewer can read Values anyway, so that HideValues leaves them where they are.
	PublicValues bool
	// EnvFiles have more Values. For Compose files that are given by name they replace .env, as with docker compose.
	EnvFiles []string
	// Env is the environment of Compose projects, like os.Environ, and Profiles are their profiles.
	Env, Profiles []string
	// Project is the name for the project of Compose files that are given by name.
	Project string
	// Decrypt, if not nil, is called once for each file that is read, and returns its content. The file counts as encrypted if that differs.
	// Its errors should not name the file.
	Decrypt func(name string, data []byte) ([]byte, error)
	// Decrypter, if not nil, opens the files that SOPS has encrypted. Load sets Decrypt by it.
	Decrypter Decrypter
	// Site is the cluster to which the files are about to be applied, if any.
	Site Site
	// Most, if not 0, is the maximum number of objects.
	Most int
	// MostBytes, if not 0, replaces the limit of what all files together expand to.
	MostBytes int
	// Deployed is that of compose.Options.
	Deployed func() []*v1.Volume
	// OnlyOutlines reads Compose projects with compose.Outline, so their objects cannot be applied.
	OnlyOutlines bool
	// SendsImages says that the caller sends Result.Images, so that the directories of this machine may be large.
	SendsImages bool

	// masked is manifest.Reader.Masked. With it, the result has the objects that could be read, even after a mistake.
	masked func(variable string) bool
}

// Result is what a tree holds.
type Result struct {
	// Documents are the objects. Of a Compose project, only services and Ingresses have a line.
	Documents []manifest.Document
	manifest.Listing
	// Project is the Compose project that was given by name, or lies directly in the only directory. It may be nil.
	Project *compose.Project
	// Converted is set unless all objects stand in Warren's manifests as they are.
	Converted bool
	// Files are all files that were read, sorted by name, and Visited the names of all that were looked for, directories included.
	Files   []File
	Visited []string

	// UsedSite is set if the outcome of Load depends on the objects of Options.Site.
	UsedSite bool

	input    input
	projects []*compose.Project
	// misreadings are for MisreadValues.
	misreadings []misreading
}

// Builds returns those of all Compose projects.
func (r *Result) Builds() (all []compose.Build) {
	for _, p := range r.projects {
		all = append(all, p.Builds...)
	}
	return all
}

// CheckAllSet refuses the Compose projects that would be deployed with an empty text for a variable that is not set.
func (r *Result) CheckAllSet(ctx context.Context) error {
	for _, p := range r.projects {
		if err := p.CheckAllSet(ctx); err != nil {
			return err
		}
	}
	return nil
}

// input is what a Result was made of.
type input struct {
	options Options
	paths   []string
	files   map[string]*content
	stdin   []byte
	// hasPrivateValues is set if manifests were read with any.
	hasPrivateValues bool
}

// File is a file that was read.
type File struct {
	// Name is absolute, or relative to Options.FS.
	Name string
	Mode fs.FileMode
	// Data is the content as it is stored, which may be encrypted.
	Data      []byte
	Encrypted bool
	// Needed is false if the file was only looked at, and passed over.
	Needed bool
}

// Objects returns the objects in order.
func (r *Result) Objects() []meta.Object { return manifest.Objects(r.Documents) }

// Notes says how the Compose services among some objects differ from Docker, beyond the warnings. What holds for every
// service is said only if one is among the created objects.
func (r *Result) Notes(objects, created []meta.Object) (texts []string) {
	services := r.composeServices(objects)
	for _, p := range r.projects {
		texts = append(texts, p.Notes(services)...)
	}
	if len(r.composeServices(created)) == 0 {
		return texts
	}
	return append(texts, "in every service, host names, addresses, sudo and updates differ from Docker: warrenctl help differences")
}

func (r *Result) composeServices(objects []meta.Object) (services []string) {
	for _, o := range objects {
		isOfProject := func(p *compose.Project) bool {
			file, _ := p.Place(o.Key())
			return file != ""
		}
		if o.Key().Kind == v1.ServiceKind.Name && slices.ContainsFunc(r.projects, isOfProject) {
			services = append(services, o.Key().Name)
		}
	}
	return services
}

// Read is the first step of Load, and neither asks a site nor hides values. Mistakes are returned as *manifest.Problems, and a tree without objects as manifest.ErrEmpty. The
// result is never nil: with an error it has no objects, but says what was visited.
func Read(ctx context.Context, o Options, paths ...string) (*Result, error) {
	o.Decrypt = o.open
	return loadTree(ctx, o, newTree(o), paths)
}

// Reload repeats the Read that has returned r, with another content in place of each that Options.Decrypt has returned
// for an encrypted file or for stdin. It reads no file twice: that may be a pipe, or have changed.
func (r *Result) Reload(ctx context.Context, replace func(content []byte) []byte) (*Result, error) {
	o := r.input.options
	if o.Stdin != nil {
		o.Stdin = bytes.NewReader(replace(r.input.stdin))
	}
	t := newTree(o)
	for name, c := range r.input.files {
		again := &content{File: c.File, plain: c.plain, err: c.err}
		again.Needed = false
		if c.Encrypted {
			again.plain = replace(c.plain)
		}
		t.files[name] = again
	}
	return loadTree(ctx, o, t, r.input.paths)
}

func loadTree(ctx context.Context, o Options, t *tree, paths []string) (*Result, error) {
	l := &loader{Options: o, ctx: ctx, tree: t, out: &Result{}, entered: map[string]bool{}, included: map[string]bool{},
		extended: map[string]bool{}, readers: map[string][]string{}}
	l.out.input = input{options: o, paths: paths, files: t.files}
	err := l.load(paths)
	l.out.Files, l.out.Visited = l.tree.record()
	for _, f := range l.out.Files {
		if name := filepath.Base(f.Name); len(f.Data) == 0 && (filepath.Ext(name) == ".env" || strings.HasPrefix(name, ".env.")) {
			l.out.Empty = append(l.out.Empty, f.Name) // it may have had profiles, or the values of a Secret
		}
	}
	l.tree.tidy(l.out.Warnings)
	if err == nil || o.masked != nil {
		return l.out, nil
	}
	l.out.Documents = nil
	return l.out, l.tree.tidyError(err)
}

// loader is the state of Load.
type loader struct {
	Options
	ctx      context.Context
	tree     *tree
	out      *Result
	problems manifest.Problems
	// entered are the directories that were searched, without links in their names; open are the kustomizations that are being read.
	entered map[string]bool
	open    []string
	// included and extended are the files that Compose files name in these ways, by absolute name.
	included, extended map[string]bool
	// others are the files that were found, and seem to be no manifests.
	others []other
	found  int // files and directories
	copied int // bytes of files, for each time that a Config or a generator has named one
	// halted is set after a mistake of which all that converting could find would be a consequence.
	halted bool
	// readers are the sites that have read a file, by its absolute name, and site is the one that is being read. See noteReader.
	readers map[string][]string
	site    string
	// images are the items of images in all kustomizations.
	images []image
	state  siteState
}

// layer is what a directory or a kustomization holds, before it is converted.
type layer struct {
	texts     []*text
	projects  []*project
	generated []*generated
}

func (y *layer) add(more layer) {
	y.texts, y.projects = append(y.texts, more.texts...), append(y.projects, more.projects...)
	y.generated = append(y.generated, more.generated...)
}

func (l *loader) load(paths []string) error {
	all := l.arguments(paths)
	if !l.halted {
		l.convert(all)
		l.settleOthers()
	}
	l.checkObjects()
	l.blameSites()
	l.warnUnusedImages()
	switch {
	case l.ctx.Err() != nil:
		return l.ctx.Err()
	case l.isFull():
		return fmt.Errorf("there are more than %d objects", l.Most)
	case len(l.problems.List) > 0:
		slices.SortStableFunc(l.problems.List, func(a, b manifest.Problem) int { return position(paths, a.File) - position(paths, b.File) })
		return &l.problems
	case len(l.out.Documents) > 0 || l.out.Project != nil && all.projects[0].byName:
		return nil
	}
	err := fmt.Errorf("%s: %w", l.describe(paths), manifest.ErrEmpty)
	if len(l.out.Skipped) > 0 {
		err = fmt.Errorf("%w; these are not manifests: %s", err, manifest.Enumerate(l.out.Skipped))
	}
	return err
}

// position returns which of the paths has a file, or -1.
func position(paths []string, file string) int {
	return slices.IndexFunc(paths, func(name string) bool {
		return file == name || file == "stdin" && name == manifest.Stdin ||
			strings.HasPrefix(file, filepath.Clean(name)+string(filepath.Separator))
	})
}

func (l *loader) describe(paths []string) string {
	if l.FS != nil && slices.Equal(paths, []string{"."}) {
		return "the directory"
	}
	return strings.Join(paths, ", ")
}

func (l *loader) isFull() bool { return l.Most > 0 && len(l.out.Documents) > l.Most }

// arguments reads the paths of Load.
func (l *loader) arguments(paths []string) (all layer) {
	files := make([]*manifest.Text, len(paths))
	for i, name := range paths {
		files[i] = l.argument(name)
	}
	p := &project{byName: true, values: l.Values}
	if slices.ContainsFunc(files, func(t *manifest.Text) bool { return t != nil && compose.Detect(t.Data) }) {
		for i, t := range files {
			if t != nil && mayOverride(*t) {
				p.files, files[i] = append(p.files, *t), nil
			}
		}
		if all.projects = []*project{p}; len(p.files) == len(paths) {
			return all
		}
	}
	values := l.readValues(l.Values, l.EnvFiles)
	for i, name := range paths {
		switch t := files[i]; {
		case t != nil && l.isKustomization(t.Name):
			all.add(l.kustomization(t.Name, values))
		case t != nil:
			all.texts = append(all.texts, l.newText(*t, values))
		case l.tree.isDir(name):
			here := l.directory(name, l.Recursive, values)
			for _, p := range here.projects {
				p.isMain = len(paths) == 1 && !p.listed && filepath.Dir(p.files[0].Name) == filepath.Clean(name)
			}
			all.add(here)
		}
	}
	return all
}

// mayOverride reports whether a file that is named together with a Compose file belongs to its project.
func mayOverride(t manifest.Text) bool {
	if compose.Detect(t.Data) {
		return true
	}
	format := formatOf(t)
	return format != ofWarren && format != ofKubernetes && !isKustomization(t.Name) && (format != unreadable || !manifestWords().Match(t.Data))
}

// argument returns the file that a path names. It returns nil for a directory, and after a mistake.
func (l *loader) argument(name string) *manifest.Text {
	switch _, err := l.tree.stat(name); {
	case name == manifest.Stdin && l.Stdin != nil:
		data, err := l.tree.readStream("stdin", l.Stdin)
		l.out.input.stdin = append(l.out.input.stdin, data...)
		return l.checked("stdin", data, err)
	case err != nil && (strings.HasPrefix(name, "https://") || strings.HasPrefix(name, "http://")):
		l.fail(name, 0, "is not a file; to read from there: curl -fsS URL | warrenctl apply -f -")
		return nil
	case l.tree.isDir(name):
		return nil
	}
	return l.read(name)
}

// read returns a manifest in any format, or nil after a mistake.
func (l *loader) read(name string) *manifest.Text {
	data, err := l.tree.ReadFile(name)
	return l.checked(name, data, err)
}

func (l *loader) checked(name string, data []byte, err error) *manifest.Text {
	switch {
	case errors.Is(err, errTooLarge) || len(data) > manifest.MaxFile:
		l.fail(name, 1, "is larger than %s", meta.Bytes(manifest.MaxFile))
	case err != nil:
		l.fail(name, 0, "%v", osfile.Cause(err))
	case isBlank(data):
		l.others = append(l.others, other{name: name, blank: true, empty: len(data) == 0})
		return &manifest.Text{Name: name, Data: data}
	default:
		l.out.Manifests = append(l.out.Manifests, name)
		l.noteReader(name)
		return &manifest.Text{Name: name, Data: data}
	}
	return nil
}

// readValues returns values with the variables of files that they do not have.
func (l *loader) readValues(values map[string]string, files []string) map[string]string {
	if len(files) == 0 {
		return values
	}
	all := map[string]string{}
	for _, file := range files { // one by one, so that a mistake names its file
		known := maps.Clone(all)
		maps.Copy(known, values)
		more, missing, err := compose.ReadEnvFiles(l.tree, known, file)
		if err != nil {
			l.fail(file, 0, "%s", strings.TrimPrefix(strings.TrimPrefix(err.Error(), "env file "+file+": "), "env file "+file+" not found: "))
			l.halted = true
			return values
		}
		for _, name := range missing {
			l.fail(file, 0, "$%s is not set; put a value with $ in single quotes, or write ${%[1]s:-} if it may be empty", name)
		}
		maps.Copy(all, more)
	}
	maps.Copy(all, values)
	return all
}

// checkObjects finds what is only wrong in view of all objects, or of the tree.
func (l *loader) checkObjects() {
	for _, p := range manifest.CheckSchemas(l.out.Documents) {
		l.add(p)
	}
	first := map[meta.Key]manifest.Document{}
	for _, d := range l.out.Documents {
		p := manifest.Problem{File: d.File, Line: d.Line, Object: d.Object.Key().String()}
		if f, twice := first[d.Object.Key()]; twice {
			p.Duplicate = true
			p.Reason = "is given twice; the first is in " + strings.TrimSuffix(fmt.Sprintf("%s:%d", f.File, f.Line), ":0")
			l.add(p)
			continue
		}
		first[d.Object.Key()] = d
		if t := v1.TemplateOf(d.Object); t != nil && l.FS != nil {
			for _, m := range t.Mounts {
				if strings.HasPrefix(filepath.ToSlash(m.HostPath), virtualTop) {
					p.Reason = "mounts a directory at " + m.Path + " that only exists beside the files; write a path of the node, or name a volume"
					l.add(p)
				}
			}
		}
	}
}

func (l *loader) add(p manifest.Problem) {
	if len(l.problems.List) >= manifest.MaxShown {
		l.problems.More++
	} else if !slices.Contains(l.problems.List, p) {
		l.problems.List = append(l.problems.List, p)
	}
}

func (l *loader) fail(file string, line int, format string, args ...any) {
	l.add(problem(file, line, format, args...))
}

func (l *loader) warn(file string, format string, args ...any) {
	l.out.Warnings = append(l.out.Warnings, problem(file, 0, format, args...))
}

func problem(file string, line int, format string, args ...any) manifest.Problem {
	return manifest.Problem{File: file, Line: line, Problem: meta.Problem{Reason: fmt.Sprintf(format, args...)}}
}

// report adds the problems in an error, which may be nil. Other errors are about a file.
func (l *loader) report(file string, err error) {
	var all *manifest.Problems
	if errors.As(err, &all) {
		for _, p := range all.List {
			l.add(p)
		}
		l.problems.More += all.More
	} else if err != nil {
		l.fail(file, 0, "%s", strings.TrimPrefix(err.Error(), file+": "))
	}
}
