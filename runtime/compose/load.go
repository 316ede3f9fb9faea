package compose

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/dotenv"
	"github.com/compose-spec/compose-go/v2/loader"
	"github.com/compose-spec/compose-go/v2/schema"
	"github.com/compose-spec/compose-go/v2/types"
	"github.com/sirupsen/logrus"
	"go.yaml.in/yaml/v3"

	"warren.io/warren/apis/meta"
	"warren.io/warren/runtime/manifest"
)

// load reads the files with the library, like docker compose: variables come from the environment, and then from .env next to the
// first file.
func (c *converter) load(ctx context.Context, files []manifest.Text, o Options) error {
	c.tree = cmp.Or[Tree](o.Tree, LocalTree{})
	for _, p := range c.sources {
		if n := loop(p.top, map[*yaml.Node]bool{}); n != nil {
			return &manifest.Problems{List: []manifest.Problem{{File: p.Name, Line: n.Line, Problem: meta.Problem{Reason: "*" + n.Value + " stands in itself"}}}}
		}
	}
	details := types.ConfigDetails{WorkingDir: ".", Environment: types.Mapping{}}
	for _, v := range o.Env {
		name, value, _ := strings.Cut(v, "=")
		details.Environment[name] = value
	}
	if i := slices.IndexFunc(files, func(f manifest.Text) bool { return f.Name != stdin }); i >= 0 {
		details.WorkingDir = filepath.Dir(files[i].Name)
	}
	var err error
	if details.WorkingDir, err = filepath.Abs(details.WorkingDir); err != nil {
		return err
	}
	for _, f := range files {
		name := f.Name
		if name != stdin {
			if name, err = filepath.Abs(f.Name); err != nil {
				return err
			}
		}
		details.ConfigFiles = append(details.ConfigFiles, types.ConfigFile{Filename: name, Content: f.Data})
	}
	if err := dotEnv(details); err != nil {
		return c.explain(err)
	}
	dotenv.RegisterFormat("raw", raw)
	heard, end := listen()
	defer end()
	c.project, err = loader.LoadWithContext(ctx, details, func(l *loader.Options) {
		name := cmp.Or(o.Name, details.Environment["COMPOSE_PROJECT_NAME"])
		l.SetProjectName(cmp.Or(name, loader.NormalizeProjectName(filepath.Base(details.WorkingDir))), name != "")
		l.Profiles = append(strings.Split(details.Environment["COMPOSE_PROFILES"], ","), o.Profiles...)
		loader.WithUnsupportedAttributesCheck(patterns(), c.unsupported)(l)
	})
	c.notes(heard.all)
	if err != nil {
		return c.explain(err)
	}
	c.problems, c.warnings = c.enabled(c.problems), c.enabled(c.warnings)
	return nil
}

// stdin is the name of the standard input.
const stdin = "stdin"

// dotEnv adds the variables in .env that the environment does not have.
func dotEnv(details types.ConfigDetails) error {
	file := filepath.Join(details.WorkingDir, ".env")
	if info, err := os.Stat(file); err != nil || info.IsDir() {
		return nil
	}
	values, err := dotenv.GetEnvFromFile(details.Environment, []string{file})
	if err != nil {
		return err
	}
	details.Environment.Merge(values)
	return nil
}

// raw reads an env_file in the format raw: without quotes and variables.
func raw(r io.Reader, file string, into map[string]string, lookup func(string) (string, bool)) error {
	lines := bufio.NewScanner(r)
	for n := 1; lines.Scan(); n++ {
		text := strings.TrimLeft(strings.TrimPrefix(lines.Text(), "\ufeff"), " \t")
		name, value, found := strings.Cut(text, "=")
		switch {
		case text == "" || text[0] == '#':
		case name == "" || strings.ContainsAny(name, " \t"):
			return fmt.Errorf("%s:%d: %q is not a valid name of a variable", file, n, name)
		case found:
			into[name] = value
		default:
			if value, there := lookup(name); there {
				into[name] = value
			}
		}
	}
	return lines.Err()
}

// enabled removes problems of services whose profile is not enabled.
func (c *converter) enabled(all []manifest.Problem) []manifest.Problem {
	return slices.DeleteFunc(all, func(p manifest.Problem) bool {
		parts := strings.SplitN(p.Path, ".", 3)
		_, off := c.project.DisabledServices[parts[min(1, len(parts)-1)]]
		return parts[0] == "services" && off
	})
}

// logHook collects the warnings that the library logs.
type logHook struct{ all []string }

// Levels implements logrus.Hook.
func (*logHook) Levels() []logrus.Level { return []logrus.Level{logrus.WarnLevel} }

// Fire implements logrus.Hook.
func (w *logHook) Fire(e *logrus.Entry) error {
	w.all = append(w.all, e.Message)
	return nil
}

// listen collects log messages until end is called.
func listen() (heard *logHook, end func()) {
	heard = &logHook{}
	log := logrus.StandardLogger()
	out, hooks := log.Out, log.ReplaceHooks(logrus.LevelHooks{})
	log.SetOutput(io.Discard)
	log.AddHook(heard)
	return heard, func() {
		log.ReplaceHooks(hooks)
		log.SetOutput(out)
	}
}

var unset = regexp.MustCompile(`^The "(.+)" variable is not set`)

// notes adds the library's warnings without duplicates. It ignores the obsolete version.
func (c *converter) notes(all []string) {
	slices.Sort(all)
	for _, text := range slices.Compact(all) {
		if strings.Contains(text, "`version`") {
			continue
		}
		p := manifest.Problem{File: c.sources[0].Name, Problem: meta.Problem{Reason: text}}
		if found := unset.FindStringSubmatch(text); found != nil {
			p.File, p.Line = c.sources.text("${"+found[1], "$"+found[1])
			p.Reason = "$" + found[1] + " is not set, so there is nothing in its place; set it in the environment or in .env"
			c.unset = append(c.unset, p)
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
	errorFile  = regexp.MustCompile(`^validating [^ ]+: `)
)

// explain finds the place in the files for an error of the library.
func (c *converter) explain(err error) error {
	text := errorFile.ReplaceAllString(strings.TrimSuffix(err.Error(), ": invalid compose project"), "")
	text = errorWhile.ReplaceAllString(strings.Join(strings.Fields(text), " "), "$1 ")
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
