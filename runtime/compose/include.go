package compose

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"path/filepath"
	"reflect"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/loader"
	"github.com/compose-spec/compose-go/v2/paths"
	"github.com/compose-spec/compose-go/v2/types"
	"go.yaml.in/yaml/v4"

	"warren.io/warren/runtime/internal/osfile"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/manifest/textfile"
)

// model is the library's form of merged files: YAML as maps and lists.
type model = map[string]any

// includer follows include and extends through a Tree. It loads what they name on its own, and gives the library files that need no others:
// an included project becomes a file that the including one overrides, and the base of a service becomes a hidden service beside it.
type includer struct {
	Options
	tree   Tree
	budget *budget
	name   string // of the project
	// isPrivate, if not nil, selects the variables to mask.
	isPrivate func(variable string) bool
	// loads and bases count what was read and added; open are the files that are being loaded.
	loads, bases int
	open         []string
}

// maxLoads limits how many files are read for one project, since each may include the next one twice.
const maxLoads = 1000

// basePrefix begins the names of hidden services.
const basePrefix = "warren-extends-"

func isAboutBase(p manifest.Problem) bool { return strings.HasPrefix(p.Path, "services."+basePrefix) }

// noFiles keeps the library from opening a file that the includer has overlooked.
type noFiles struct{}

// Accept implements loader.ResourceLoader.
func (noFiles) Accept(string) bool { return true }

// Dir implements loader.ResourceLoader.
func (noFiles) Dir(string) string { return "." }

// Load implements loader.ResourceLoader.
func (noFiles) Load(_ context.Context, name string) (string, error) {
	return "", fmt.Errorf("cannot read %s; write extends with file and service directly in the service", name)
}

// ErrCycle means that a file refers to itself, directly or through others.
var ErrCycle = errors.New("includes or extends itself")

// model merges files, and makes their paths absolute.
func (x *includer) model(ctx context.Context, d types.ConfigDetails, options ...func(*loader.Options)) (model, error) {
	files := d.ConfigFiles
	d.ConfigFiles = nil
	for _, f := range files {
		if slices.Contains(x.open, f.Filename) {
			return nil, fmt.Errorf("%s %w", filepath.Base(f.Filename), ErrCycle)
		}
		x.open = append(x.open, f.Filename)
		more, err := x.flatten(ctx, d, f)
		if x.open = x.open[:len(x.open)-1]; err != nil {
			return nil, err
		}
		d.ConfigFiles = append(d.ConfigFiles, more...)
	}
	if err := x.budget.spendFiles(d.Environment, d.ConfigFiles...); err != nil {
		return nil, err
	}
	m, err := x.load(ctx, d, append(options, func(l *loader.Options) {
		l.SetProjectName(x.name, true)
		l.SkipInclude, l.ResolvePaths, l.ResourceLoaders = true, false, []loader.ResourceLoader{noFiles{}}
	}))
	if err != nil {
		return nil, err
	}
	delete(m, "include")
	maps.DeleteFunc(section(m, "services"), func(name string, _ any) bool { return strings.HasPrefix(name, basePrefix) })
	if x.Strict {
		if err := forgetMachine(m); err != nil {
			return nil, err
		}
	}
	return m, paths.ResolveRelativePaths(m, d.WorkingDir, nil)
}

func section(m model, key string) model {
	s, _ := m[key].(model)
	return s
}

// forgetMachine rejects or removes the paths for which the library would look at this machine.
func forgetMachine(m model) error {
	for name := range section(m, "services") {
		s := section(section(m, "services"), name)
		delete(s, "develop") // it has no effect, which has been reported
		forgetHome(s["env_file"])
		forgetHome(s["label_file"])
		mounts, _ := s["volumes"].([]any)
		for _, v := range mounts {
			if mount, _ := v.(model); strings.HasPrefix(fmt.Sprint(mount["source"]), "~") {
				return fmt.Errorf("services.%s.volumes %s is in a home directory, but a node has no user; write the whole path", name, mount["source"])
			}
		}
	}
	for name := range section(m, "volumes") {
		if device := section(section(section(m, "volumes"), name), "driver_opts")["device"]; strings.HasPrefix(fmt.Sprint(device), "~") {
			return fmt.Errorf("volumes.%s.driver_opts %s is in a home directory, but a node has no user; write the whole path", name, device)
		}
	}
	return nil
}

// forgetHome keeps the library from expanding ~ in a list of files, since an error would then name this machine's home directory.
func forgetHome(list any) {
	files, _ := list.([]any)
	for i, f := range files {
		if long, ok := f.(model); ok && strings.HasPrefix(fmt.Sprint(long["path"]), "~") {
			long["path"] = fmt.Sprint("/", long["path"])
		} else if name, ok := f.(string); ok && strings.HasPrefix(name, "~") {
			files[i] = "/" + name
		}
	}
}

// flatten returns files that mean the same as f, and name no others.
func (x *includer) flatten(ctx context.Context, d types.ConfigDetails, f types.ConfigFile) (out []types.ConfigFile, err error) {
	docs, err := documents(f)
	if err != nil || len(docs) == 0 {
		return []types.ConfigFile{f}, err
	}
	for _, doc := range docs {
		included, err := x.include(ctx, d, doc)
		if err != nil {
			return nil, err
		}
		if err := x.extend(ctx, d, doc, included); err != nil {
			return nil, err
		}
		for _, m := range included {
			text, err := json.Marshal(escaped(m))
			if err != nil {
				return nil, err
			}
			out = append(out, types.ConfigFile{Filename: f.Filename, Content: text})
		}
		text, err := manifest.NodeText(doc)
		if err != nil {
			return nil, err
		}
		out = append(out, types.ConfigFile{Filename: f.Filename, Content: text})
	}
	return out, nil
}

// documents returns the documents of a file if it may name other files. It leaves mistakes in the syntax to the library.
func documents(f types.ConfigFile) (all []*yaml.Node, err error) {
	names := false
	for dec := yaml.NewDecoder(bytes.NewReader(f.Content)); ; {
		var n yaml.Node
		switch err := dec.Decode(&n); {
		case errors.Is(err, io.EOF) && names:
			return all, nil
		case err != nil && bytes.Contains(f.Content, []byte("include")) && !errors.Is(err, io.EOF):
			return nil, fmt.Errorf("failed to parse %s: %w", f.Filename, err)
		case err != nil:
			return nil, nil //nolint:nilerr // the library says it in the words of docker compose
		}
		var top struct{ Include yaml.Node }
		_ = n.Decode(&top) // it may be no map
		names = names || !top.Include.IsZero() || len(extensions(&n)) > 0
		all = append(all, n.Content[0])
	}
}

// escaped returns a model that interpolation turns into v.
func escaped(v any) any {
	switch v := v.(type) {
	case string:
		return strings.ReplaceAll(v, "$", "$$")
	case []any:
		out := make([]any, len(v))
		for i := range v {
			out[i] = escaped(v[i])
		}
		return out
	case model:
		out := model{}
		for key := range v {
			out[key] = escaped(v[key])
		}
		return out
	}
	return v
}

// read returns a file that another one names, and tells found of it.
func (x *includer) read(d types.ConfigDetails, name string, found func(string)) (f types.ConfigFile, err error) {
	if x.loads++; x.loads > maxLoads {
		return f, fmt.Errorf("include and extends name more than %d files", maxLoads)
	}
	if strings.Contains(name, "://") || strings.HasPrefix(name, "git@") {
		return f, fmt.Errorf("%s is remote and is not fetched; put its files next to this one", name)
	}
	if f.Filename, err = x.absolute(d, name); err != nil {
		return f, err
	}
	data, err := x.tree.ReadFile(f.Filename)
	if err == nil {
		data, err = textfile.Decode(data)
	}
	if err != nil {
		return f, fmt.Errorf("%s: %w", name, osfile.Cause(err))
	}
	if found != nil {
		found(f.Filename)
	}
	f.Content = append([]byte{}, data...)
	return f, x.budget.spend(size{text: len(data)})
}

// absolute returns the file that a path with variables names.
func (x *includer) absolute(d types.ConfigDetails, name string) (string, error) {
	name, err := x.budget.substitute(name, d.LookupEnv)
	if filepath.IsAbs(name) {
		return name, err
	}
	return filepath.Join(d.WorkingDir, name), err
}

// inclusion is an item of include.
type inclusion struct {
	Path    names  `yaml:"path"`
	Dir     string `yaml:"project_directory"`
	EnvFile names  `yaml:"env_file"`
}

// UnmarshalYAML accepts a path, too.
func (i *inclusion) UnmarshalYAML(n *yaml.Node) error {
	if n.Kind == yaml.ScalarNode {
		return n.Decode(&i.Path)
	}
	type plain inclusion
	return n.Decode((*plain)(i))
}

// names are one path or a list of them.
type names []string

// UnmarshalYAML implements yaml.Unmarshaler.
func (l *names) UnmarshalYAML(n *yaml.Node) error {
	if n.Kind == yaml.ScalarNode {
		*l = names{n.Value}
		return nil
	}
	return n.Decode((*[]string)(l))
}

// include returns the projects that a document includes. What several of them include is returned once.
func (x *includer) include(ctx context.Context, d types.ConfigDetails, doc *yaml.Node) (all []model, err error) {
	var top struct{ Include []inclusion }
	if err := doc.Decode(&top); err != nil && doc.Kind == yaml.MappingNode {
		return nil, fmt.Errorf("include must be a list of paths: %w", err)
	}
	for _, i := range top.Include {
		m, err := x.project(ctx, d, i)
		if err != nil {
			return nil, fmt.Errorf("include: %w", err)
		}
		maps.DeleteFunc(m, func(key string, _ any) bool { return key == "name" || strings.HasPrefix(key, "x-") })
		for _, earlier := range all {
			for key := range m {
				maps.DeleteFunc(section(m, key), func(name string, v any) bool { return v != nil && reflect.DeepEqual(v, section(earlier, key)[name]) })
			}
		}
		all = append(all, m)
	}
	return all, nil
}

func (x *includer) project(ctx context.Context, d types.ConfigDetails, i inclusion) (m model, err error) {
	if len(i.Path) == 0 {
		return nil, errors.New("path is required")
	}
	var own types.ConfigDetails
	for _, name := range i.Path {
		f, err := x.read(d, name, x.OnInclude)
		if err != nil {
			return nil, err
		}
		own.ConfigFiles = append(own.ConfigFiles, f)
	}
	if own.WorkingDir = filepath.Dir(own.ConfigFiles[0].Filename); i.Dir != "" {
		if own.WorkingDir, err = x.absolute(d, i.Dir); err != nil {
			return nil, err
		}
	}
	var envFiles []string
	for _, name := range slices.DeleteFunc(slices.Clone(i.EnvFile), func(name string) bool { return name == "/dev/null" }) {
		if name, err = x.absolute(d, name); err != nil {
			return nil, err
		}
		envFiles = append(envFiles, name)
	}
	if own.Environment = d.Environment; len(envFiles) > 0 || len(i.EnvFile) == 0 {
		if own.Environment, err = withEnvFiles(envTree{x.tree, x.budget}, d.Environment, own.WorkingDir, envFiles); err != nil {
			return nil, err
		}
	}
	for _, f := range own.ConfigFiles {
		if err := checkFile(f.Filename, f.Content, own.Environment); err != nil {
			return nil, err
		}
	}
	return x.model(ctx, own, func(l *loader.Options) { l.SkipNormalization = true })
}
