package compose

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"sync"

	"github.com/compose-spec/compose-go/v2/loader"
	"github.com/compose-spec/compose-go/v2/schema"
	"github.com/compose-spec/compose-go/v2/types"
	"github.com/sirupsen/logrus"
	"go.yaml.in/yaml/v4"

	"warren.io/warren/apis/meta"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/manifest/textfile"
	"warren.io/warren/runtime/policy/composename"
)

// load reads the files with the library, like docker compose: variables come from the environment, and then from .env next to the
// first file. The library would open other files on this machine, so what needs them is done here: see include.go and envfiles.go.
func (c *converter) load(ctx context.Context, files []manifest.Text, o Options) error {
	return c.read(ctx, files, o, func() error { return resolveFiles(envTree{c.tree, &c.budget}, c.project) })
}

// read is load with another way to complete the project.
func (c *converter) read(ctx context.Context, files []manifest.Text, o Options, complete func() error) error {
	c.tree = cmp.Or[Tree](o.Tree, LocalTree{})
	var err error
	c.notes(listen(func() {
		if c.project, err = c.parse(ctx, files, o); err == nil {
			err = complete()
		}
	}), o.Strict)
	if errors.Is(err, ErrCycle) {
		return fmt.Errorf("%s: %w", c.sources[0].Name, err)
	}
	if err != nil {
		return c.explain(err)
	}
	if o.Strict && len(c.unset) > 0 {
		return &manifest.Problems{List: c.unset}
	}
	c.problems, c.warnings = c.enabled(c.problems), c.enabled(c.warnings)
	return nil
}

// decodeAll returns files in UTF-8.
func decodeAll(files []manifest.Text) ([]manifest.Text, error) {
	decoded := make([]manifest.Text, len(files))
	for i, f := range files {
		text, err := textfile.Decode(f.Data)
		if bad, ok := errors.AsType[*textfile.Error](err); ok {
			return nil, &manifest.Problems{List: []manifest.Problem{{File: f.Name, Line: bad.Line, Problem: meta.Problem{Reason: bad.Reason}}}}
		}
		decoded[i], decoded[i].Data = f, text
	}
	return decoded, nil
}

// stdin is the name of the standard input.
const stdin = "stdin"

// details returns the files with their directory and their variables.
func (c *converter) details(files []manifest.Text, o Options) (d types.ConfigDetails, err error) {
	d = types.ConfigDetails{WorkingDir: ".", Environment: types.Mapping{}}
	if i := slices.IndexFunc(files, func(f manifest.Text) bool { return f.Name != stdin }); i >= 0 {
		d.WorkingDir = filepath.Dir(files[i].Name)
	}
	if d.WorkingDir, err = c.tree.Abs(d.WorkingDir); err != nil {
		return d, err
	}
	if o.Strict { // no shell has set it
		d.Environment["PWD"] = d.WorkingDir
	}
	for _, v := range o.Env {
		name, value, _ := strings.Cut(v, "=")
		d.Environment[name] = value
	}
	for _, f := range files {
		name := f.Name
		if name != stdin {
			if name, err = c.tree.Abs(f.Name); err != nil {
				return d, err
			}
		}
		d.ConfigFiles = append(d.ConfigFiles, types.ConfigFile{Filename: name, Content: append([]byte{}, f.Data...)}) // nil would be read
	}
	d.Environment, err = withEnvFiles(envTree{c.tree, &c.budget}, d.Environment, d.WorkingDir, o.EnvFiles)
	return d, err
}

// parse merges the files into a project.
func (c *converter) parse(ctx context.Context, files []manifest.Text, o Options) (*types.Project, error) {
	d, err := c.details(files, o)
	for _, f := range files { // also after an error, since the search for its line follows aliases
		if err := checkFile(f.Name, f.Data, d.Environment); err != nil {
			return nil, err
		}
	}
	if err != nil {
		return nil, err
	}
	name, err := c.projectName(d, o)
	if err != nil {
		return nil, err
	}
	d.Environment["COMPOSE_PROJECT_NAME"] = name
	options := []func(*loader.Options){func(l *loader.Options) {
		l.SetProjectName(name, true)
		l.Profiles = append(strings.Split(d.Environment["COMPOSE_PROFILES"], ","), o.Profiles...)
		l.SkipResolveEnvironment, l.SkipResolveLabels = true, true
	}}
	x := &includer{Options: o, tree: c.tree, name: name, budget: &c.budget}
	model, err := x.model(ctx, d, options[0], loader.WithUnsupportedAttributesCheck(patterns(), c.unsupported))
	c.problems, c.warnings = slices.DeleteFunc(c.problems, isAboutBase), slices.DeleteFunc(c.warnings, isAboutBase)
	if err != nil {
		return nil, c.locateShortSyntax(err, d.LookupEnv)
	}
	if err := checkChains(section(model, "services")); err != nil {
		return nil, err
	}
	o.Profiles = withProfilesOfServices(o.Profiles, section(model, "services")) // which options reads
	return loader.ModelToProject(model, loader.ToOptions(&d, options), d)
}

// withProfilesOfServices adds the profiles that composename.ProfilesOf stands for.
func withProfilesOfServices(profiles []string, services model) []string {
	all := slices.Clone(profiles)
	for name := range services {
		if !slices.Contains(profiles, composename.ProfilesOf(name)) {
			continue
		}
		own, _ := section(services, name)["profiles"].([]any)
		for _, profile := range own {
			all = append(all, fmt.Sprint(profile))
		}
	}
	return all
}

// projectName returns the name from the options, the environment, the last file that has one, or the directory.
func (c *converter) projectName(d types.ConfigDetails, o Options) (string, error) {
	if name := cmp.Or(o.Name, d.Environment["COMPOSE_PROJECT_NAME"]); name != "" {
		return name, nil
	}
	var top struct {
		Name string `yaml:"name"`
	}
	name := ""
	for _, f := range d.ConfigFiles {
		for dec := yaml.NewDecoder(bytes.NewReader(f.Content)); dec.Decode(&top) == nil; { // the library reports errors
			name = cmp.Or(top.Name, name)
		}
	}
	name, err := c.budget.substitute(name, d.LookupEnv)
	return cmp.Or(loader.NormalizeProjectName(name), loader.NormalizeProjectName(filepath.Base(d.WorkingDir))), err
}

// enabled removes problems of services whose profile is not enabled.
func (c *converter) enabled(all []manifest.Problem) []manifest.Problem {
	return slices.DeleteFunc(all, func(p manifest.Problem) bool {
		parts := strings.SplitN(p.Path, ".", 3)
		_, off := c.project.DisabledServices[parts[min(1, len(parts)-1)]]
		return parts[0] == "services" && off
	})
}

// listener collects the warnings that the library logs. On a node containerd uses the same logger, so other entries pass.
type listener struct {
	next logrus.Formatter
	all  []string
}

// Format implements logrus.Formatter.
func (l *listener) Format(e *logrus.Entry) ([]byte, error) {
	callers := make([]uintptr, 16)
	for frames, more := runtime.CallersFrames(callers[:runtime.Callers(0, callers)]), true; more; {
		var f runtime.Frame
		if f, more = frames.Next(); strings.HasPrefix(f.Function, "github.com/compose-spec/") {
			if e.Level == logrus.WarnLevel {
				l.all = append(l.all, e.Message)
			}
			return nil, nil
		}
	}
	return l.next.Format(e)
}

// listening is held while the library runs, since its warnings do not say which files they are about.
var listening sync.Mutex

// listen returns the warnings that the library logs during a call.
func listen(call func()) []string {
	listening.Lock()
	defer listening.Unlock()
	log := logrus.StandardLogger()
	heard := &listener{next: log.Formatter}
	log.SetFormatter(heard)
	defer log.SetFormatter(heard.next)
	call()
	return heard.all
}

var unset = regexp.MustCompile(`^The "(.+)" variable is not set`)

// notes adds the library's warnings without duplicates. It ignores the obsolete version.
func (c *converter) notes(all []string, strict bool) {
	slices.Sort(all)
	for _, text := range slices.Compact(all) {
		if strings.Contains(text, "`version`") {
			continue
		}
		p := manifest.Problem{File: c.sources[0].Name, Problem: meta.Problem{Reason: text}}
		if found := unset.FindStringSubmatch(text); found != nil {
			p.File, p.Line = c.sources.text("${"+found[1], "$"+found[1])
			p.Reason = "$" + found[1] + " is not set, so it is replaced by an empty string; set it in the environment or in .env"
			if strict {
				p.Reason = fmt.Sprintf("$%[1]s is not set; set it in .env or in the values of the site, "+
					"or write ${%[1]s:-} if it may be empty", found[1])
			}
			c.unset, c.missing = append(c.unset, p), append(c.missing, missing{found[1], p})
		}
		c.warnings = append(c.warnings, p)
	}
}

var (
	errorPath    = regexp.MustCompile(`\b(services|volumes|networks|configs|secrets)\.[A-Za-z0-9_.-]*[A-Za-z0-9_-]`)
	errorService = regexp.MustCompile(`service "([^"]+)"`)
	errorSection = regexp.MustCompile(`^([a-z]+) must be a `)
	errorKey     = regexp.MustCompile(`additional properties '([^']+)'.* not allowed`)
	// unknownKey is the error of the schema for an unknown key.
	unknownKey = "false schema"
	errorWhile = regexp.MustCompile(`^error while interpolating ([^ ]+): `)
	errorValue = regexp.MustCompile(`^decoding failed [^']*'([a-z]+)\[([^]]+)\]([a-z_.]*)[^']*' `)
	errorFile  = regexp.MustCompile(`^validating [^ ]+: `)
)

// maxMessage is how much is shown of an error of the library, which quotes whole values.
const maxMessage = 4 << 10

// explain finds the place in the files for an error of the library.
func (c *converter) explain(err error) error {
	if manifest.IsProblem(err) {
		return err
	}
	if located, ok := errors.AsType[*entryError](err); ok {
		return &manifest.Problems{List: append([]manifest.Problem{located.problem}, c.unset...)}
	}
	text := strings.TrimSuffix(err.Error(), ": invalid compose project")
	if len(text) > maxMessage {
		text = strings.ToValidUTF8(text[:maxMessage], "") + "..."
	}
	text = errorFile.ReplaceAllString(text, "")
	text = errorWhile.ReplaceAllString(strings.Join(strings.Fields(text), " "), "$1 ")
	text = errorValue.ReplaceAllString(text, "$1.$2$3 ")
	var path []string
	if found := errorPath.FindString(text); found != "" {
		path = strings.Split(found, ".")
		text = strings.TrimPrefix(strings.TrimPrefix(text, found), " ")
	} else if found := errorService.FindStringSubmatch(text); found != nil {
		path = at("services", found[1])
	} else if found := errorSection.FindStringSubmatch(text); found != nil {
		path, text = at(found[1]), strings.TrimPrefix(text, found[1]+" ")
	} else if errorKey.MatchString(text) {
		path = []string{}
	}
	if key := errorKey.FindStringSubmatch(text); key != nil {
		path, text = append(path, key[1]), unknownKey
	}
	if empty := c.sources.empty(); empty != nil && len(empty) == len(path) && (len(path) == 1 || text == "must be a mapping") {
		path, text = empty, "is empty; indent the lines that belong to it"
	}
	if len(path) > 0 && text == unknownKey {
		text = "unknown key"
		if near := meta.Suggest(path[len(path)-1], known()); near != "" {
			text += "; did you mean '" + near + "'?"
		}
	}
	if path == nil && len(c.unset) == 0 {
		return errors.New(c.sources[0].Name + ": " + text)
	}
	p := manifest.Problem{File: c.sources[0].Name, Problem: meta.Problem{Reason: text}}
	if path != nil {
		p = c.sources.problem(path, "%s", strings.TrimPrefix(text, ": "))
	}
	return &manifest.Problems{List: append([]manifest.Problem{p}, c.unset...)}
}

// definition is a part of the schema for Compose files.
type definition struct {
	Properties map[string]definition `json:"properties"`
	Defs       map[string]definition `json:"$defs"`
}

func (d definition) names() (all []string) {
	for _, name := range meta.SortedKeys(d.Properties) {
		all = append(append(all, name), d.Properties[name].names()...)
	}
	for _, name := range meta.SortedKeys(d.Defs) {
		all = append(all, d.Defs[name].names()...)
	}
	return all
}

func specification() (d definition) {
	_ = json.Unmarshal([]byte(schema.Schema), &d) // a constant of the library
	return d
}

// known returns all keys of Compose files.
func known() []string { return specification().names() }

// Keys returns the keys at the top of a Compose file and those of services.
func Keys() []string {
	d := specification()
	all := meta.SortedKeys(d.Properties)
	for _, part := range []string{"service", "container_spec", "workload_spec"} {
		all = append(all, meta.SortedKeys(d.Defs[part].Properties)...)
	}
	return all
}
