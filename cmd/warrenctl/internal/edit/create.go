package edit

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"unicode"

	"github.com/urfave/cli/v2"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/printer"
	"warren.io/warren/cmd/warrenctl/internal/resource"
	"warren.io/warren/cmd/warrenctl/internal/write"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/manifest/loader"
	"warren.io/warren/runtime/manifest/textfile"
	"warren.io/warren/runtime/store"
)

// CreateCommand returns the verb create.
func CreateCommand(p *ctl.Program) *cli.Command {
	flags := func() []cli.Flag {
		return append([]cli.Flag{
			&cli.StringSliceFlag{Name: "from-file", Usage: "`[KEY=]PATH` of a file, or of a directory to add each file in it, or KEY=- for stdin; the default key is the file name"},
			&cli.StringSliceFlag{Name: "from-env-file", Usage: "`PATH` of a file with lines of KEY=VALUE, or - for stdin"},
			&cli.StringSliceFlag{Name: "from-literal", Usage: "a literal `KEY=VALUE`"},
			&cli.BoolFlag{Name: "overwrite", Usage: "replace all values of an existing object"},
		}, write.Flags()...)
	}
	return &cli.Command{
		Name: "create", Usage: "create resources without a file", ArgsUsage: "KIND NAME ...",
		Subcommands: []*cli.Command{
			createDeploymentCommand(p), createIngressCommand(p), createJobCommand(p), createCronJobCommand(p),
			createVolumeCommand(p),
			{Name: "secret", Usage: "create a secret for passwords, keys or tokens", ArgsUsage: "[generic|tls] NAME", Flags: append(flags(), tlsFlags()...),
				Description: "Other users can read the arguments of a running command, and shells store them. Use a file, or pipe the value:\n" +
					"  warrenctl create secret db --from-file password=FILE\n" +
					"  head -c 24 /dev/urandom | base64 -w0 | warrenctl create secret db --from-file password=-",
				Action: func(c *cli.Context) error { return runCreate(p, c, v1.SecretKind) }},
			{Name: "config", Aliases: []string{"configmap", "cm"}, Usage: "create a config for files that are not secret", ArgsUsage: "NAME", Flags: flags(),
				Action: func(c *cli.Context) error { return runCreate(p, c, v1.ConfigKind) }},
		},
	}
}

func runCreate(p *ctl.Program, c *cli.Context, kind *meta.Kind) error {
	what := strings.ToLower(kind.Name)
	words := c.Args().Slice()
	isTLS := kind == v1.SecretKind && len(words) == 2 && words[0] == "tls"
	if isTLS || len(words) == 2 && words[0] == "generic" { // as in kubectl
		words = words[1:]
	}
	example := fmt.Sprintf("warrenctl create %s NAME --from-file PATH", what)
	switch form := c.String("output"); {
	case len(words) == 0:
		return ctl.WithHint(ctl.Usagef("missing name of the %s", what), "%s", example)
	case len(words) > 1:
		return ctl.WithHint(ctl.Usagef("unexpected argument %q; a %s has one name", words[1], what), "%s", example)
	case !slices.Contains([]string{"", "yaml", "json", "name"}, form):
		return ctl.Usagef("unknown output %q; use yaml, json or name", form)
	}
	given, err := readDataValues(p, c)
	if err == nil && (isTLS || c.IsSet("cert") || c.IsSet("key")) {
		err = addKeyPair(p, c, given)
	}
	if err != nil {
		return err
	}
	if len(given.values) == 0 {
		return ctl.WithHint(ctl.Usagef("%s/%s would be empty", what, words[0]), "%s", example)
	}
	o := newDataObject(kind, words[0], given.values)
	var wrong meta.Problems
	if o.Validate(&wrong); wrong.Err() != nil {
		return &ctl.ExitError{Err: wrong.Err(), Code: ctl.CodeUsage}
	}
	if kind == v1.SecretKind {
		for _, key := range given.trailingNewline {
			p.Note("note: the value of %s ends with a newline; to remove it: tr -d '\\n' < FILE | warrenctl create secret %s --from-file %s=-", key,
				words[0], key)
		}
	}
	return createAndPrint(p, c, o, "--overwrite, which replaces all its values")
}

// createObject creates the object, or with --overwrite replaces an existing one, and returns what was done. The hint is for an
// object that exists already.
func createObject(p *ctl.Program, c *cli.Context, o meta.Object, hint string, dryRun bool) (done string, err error) {
	s, err := p.Client(c)
	if err != nil {
		return "", err
	}
	if !c.Bool("overwrite") {
		exists := ctl.WithHint(fmt.Errorf("%s already exists", ctl.RefName(o.Key().Kind, o.Key().Name)), "%s", hint)
		if _, err := s.Get(c.Context, o.Key()); err == nil {
			return "", exists
		}
		if err := resource.Commit(p, c.Context, s, dryRun, store.CreateOp(o)); errors.Is(err, store.ErrConflict) {
			return "", exists
		} else if err != nil {
			return "", err
		}
		return string(manifest.Created), nil
	}
	if was, err := s.Get(c.Context, o.Key()); err == nil {
		o.Meta().Labels, o.Meta().Annotations = was.Meta().Labels, was.Meta().Annotations
	} else if !errors.Is(err, store.ErrNotFound) {
		return "", err
	}
	run := manifest.Apply
	if dryRun {
		run = manifest.Compare
	}
	options := manifest.Options{Check: true, Documents: []manifest.Document{{Object: o}}}
	plan, err := run(c.Context, resource.WritableKinds(s), []meta.Object{o}, options)
	if err == nil && dryRun {
		_, err = plan.Commit(c.Context, resource.NewDryStore(p, c.Context, s))
	}
	if err != nil {
		return "", resource.WithApplyHint(err)
	}
	resource.Warn(p, plan.Findings)
	if step := plan.Steps[0]; step.Action == manifest.Configured {
		resource.WarnManaged(p, c.Context, s, []meta.Object{step.From})
	}
	return string(plan.Steps[0].Action), nil
}

// createAndPrint creates an object, unless this is a dry run, and prints the result.
func createAndPrint(p *ctl.Program, c *cli.Context, o meta.Object, hint string) (err error) {
	done, form := string(manifest.Created), c.String("output")
	dryRun := c.Bool("dry-run") || c.Bool(write.ServerDryRun)
	showsReplacement := c.Bool("overwrite") && form == "" // only the cluster knows what is replaced
	if !dryRun || c.Bool(write.ServerDryRun) || showsReplacement {
		if done, err = createObject(p, c, o, hint, dryRun); err != nil {
			return err
		}
	}
	done += ctl.When(dryRun, resource.DryRunSuffix)
	if form == "yaml" || form == "json" {
		return printer.Objects(p, form, []meta.Object{o}, true)
	}
	p.Printf("%s%s\n", ctl.RefName(o.Key().Kind, o.Key().Name), ctl.When(form != "name", " "+done))
	return nil
}

func newDataObject(kind *meta.Kind, name string, values map[string][]byte) meta.Object {
	config, secret := meta.New[v1.Config](name), meta.New[v1.Secret](name)
	for key, value := range values {
		config.Spec.Put(key, value)
		secret.Spec.Put(key, value)
	}
	if kind == v1.ConfigKind {
		return config
	}
	return secret
}

// dataValues collects the values of the --from flags.
type dataValues struct {
	values          map[string][]byte
	trailingNewline []string // keys of single-line files with a newline at the end
	stdinRead       bool     // stdin was read
}

func (g *dataValues) add(key string, value []byte, from string) error {
	if _, twice := g.values[key]; twice {
		return ctl.Usagef("%s: there is already a value for %s", from, key)
	}
	g.values[key] = value
	return nil
}

func readDataValues(p *ctl.Program, c *cli.Context) (*dataValues, error) {
	g := &dataValues{values: map[string][]byte{}}
	for _, text := range c.StringSlice("from-literal") {
		key, value, ok := strings.Cut(text, "=")
		if !ok || key == "" {
			return nil, ctl.Usagef("--from-literal: use KEY=VALUE") // do not print the text, which may be the value
		}
		if err := g.add(key, []byte(value), "--from-literal"); err != nil {
			return nil, err
		}
	}
	for _, text := range c.StringSlice("from-file") {
		if err := addFromFile(p, g, text); err != nil {
			return nil, err
		}
	}
	for _, path := range c.StringSlice("from-env-file") {
		data, err := readDataFile(p, g, path)
		if err != nil {
			return nil, fmt.Errorf("--from-env-file: %w", err)
		}
		all, err := parseEnvFile(data)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", path, err)
		}
		for _, v := range all {
			if err := g.add(v.name, []byte(v.value), path); err != nil {
				return nil, err
			}
		}
	}
	return g, nil
}

// addFromFile adds a file, or the files in a directory without its subdirectories.
func addFromFile(p *ctl.Program, g *dataValues, text string) error {
	key, path, named := strings.Cut(text, "=")
	if _, err := os.Stat(text); !named || err == nil { // the name may contain '='
		key, path, named = filepath.Base(text), text, false
	}
	entries, err := os.ReadDir(path)
	if info, _ := os.Stat(path); info == nil || !info.IsDir() {
		if path == manifest.Stdin && !named {
			return ctl.WithHint(ctl.Usagef("--from-file -: stdin needs a key"), "--from-file KEY=-")
		}
		return addFile(p, g, key, path)
	}
	if err != nil {
		return fmt.Errorf("--from-file: %w", err)
	}
	if named {
		return ctl.Usagef("--from-file %s: a directory provides its own keys; omit %s=", text, key)
	}
	for _, e := range entries {
		file := filepath.Join(path, e.Name())
		if info, err := os.Stat(file); err == nil && !info.Mode().IsRegular() {
			continue
		}
		if err := addFile(p, g, e.Name(), file); err != nil {
			return err
		}
	}
	return nil
}

func addFile(p *ctl.Program, g *dataValues, key, path string) error {
	data, err := readDataFile(p, g, path)
	if err != nil {
		return fmt.Errorf("--from-file: %w", err)
	}
	if bytes.IndexByte(data, '\n') == len(data)-1 && len(data) > 1 {
		g.trailingNewline = append(g.trailingNewline, key)
	}
	return g.add(key, data, path)
}

// readDataFile reads a file up to the maximum size of a value.
func readDataFile(p *ctl.Program, g *dataValues, path string) ([]byte, error) {
	in := p.In
	if path != manifest.Stdin {
		f, err := os.Open(path)
		if err != nil {
			return nil, err
		}
		defer f.Close()
		in = f
	} else if g.stdinRead {
		return nil, errors.New("stdin can be read only once")
	} else {
		g.stdinRead = true
	}
	data, err := io.ReadAll(io.LimitReader(in, v1.MaxData+1))
	if err == nil && len(data) > v1.MaxData {
		err = fmt.Errorf("%s is larger than %s", path, meta.Bytes(v1.MaxData))
	}
	if err != nil {
		return nil, err
	}
	return data, loader.CheckLFS(path, data)
}

// envVar is a line of an environment file.
type envVar struct{ name, value string }

// parseEnvFile reads lines of NAME=value like shells, docker compose and dotenv libraries: with comments, export, and quoted
// values of several lines. It expands nothing. Errors do not quote lines, which may contain passwords.
func parseEnvFile(data []byte) ([]envVar, error) {
	text, err := textfile.Decode(data)
	if bad := (*textfile.Error)(nil); errors.As(err, &bad) {
		return nil, bad
	}
	var out []envVar
	for rest, line := string(text), 1; rest != ""; {
		whole := rest
		v, after, err := parseEnvLine(rest)
		if err != nil {
			return nil, fmt.Errorf("line %d %w", line, err)
		}
		if rest = after; v.name != "" {
			out = append(out, v)
		}
		line += strings.Count(whole[:len(whole)-len(rest)], "\n")
	}
	return out, nil
}

// parseEnvLine reads one variable, which may have several lines. The name is empty if the line has none.
func parseEnvLine(text string) (v envVar, rest string, err error) {
	line, rest, _ := strings.Cut(text, "\n")
	if line = strings.TrimSpace(line); line == "" || line[0] == '#' {
		return v, rest, nil
	}
	name, value, ok := strings.Cut(line, "=")
	if name = strings.TrimSpace(name); strings.HasPrefix(name, "export") && len(strings.Fields(name)) == 2 {
		name = strings.Fields(name)[1]
	}
	switch {
	case !ok:
		return v, "", errors.New("has no '='; use NAME=value")
	case name == "" || strings.ContainsFunc(name, unicode.IsSpace):
		return v, "", errors.New("has no name before the '='; use NAME=value")
	}
	v.name = name
	if value = strings.TrimSpace(value); value == "" || value[0] != '"' && value[0] != '\'' {
		if at := strings.Index(" "+value, " #"); at >= 0 {
			value = strings.TrimSpace(value[:max(at-1, 0)])
		}
		v.value = value
		return v, rest, nil
	}
	_, text, _ = strings.Cut(text, "=")
	v.value, rest, ok = unquote(strings.TrimLeft(text, " \t"))
	line, rest, _ = strings.Cut(rest, "\n")
	switch line = strings.TrimSpace(line); {
	case !ok:
		return v, "", errors.New("has an unclosed quote")
	case line != "" && line[0] != '#':
		return v, "", errors.New("continues after the closing quote; write \\\" for a quote in the value")
	}
	return v, rest, nil
}

// unquote reads a quoted text. Backslashes escape only between double quotes.
func unquote(text string) (value, rest string, ok bool) {
	var b strings.Builder
	escapes := map[byte]string{'n': "\n", 'r': "\r", 't': "\t", '"': `"`, '\\': `\`, '$': "$", '`': "`", '\n': ""}
	for i := 1; i < len(text); i++ {
		switch c := text[i]; {
		case c == text[0]:
			return b.String(), text[i+1:], true
		case c == '\\' && text[0] == '"' && i+1 < len(text):
			i++
			if s, known := escapes[text[i]]; known {
				b.WriteString(s)
				continue
			}
			b.WriteString(text[i-1 : i+1])
		default:
			b.WriteByte(c)
		}
	}
	return "", "", false
}
