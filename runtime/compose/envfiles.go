package compose

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"path/filepath"
	"strings"

	"github.com/compose-spec/compose-go/v2/dotenv"
	"github.com/compose-spec/compose-go/v2/types"

	"warren.io/warren/apis/meta"
	"warren.io/warren/runtime/internal/osfile"
)

// ReadEnvFiles returns the variables of files in the format of .env. Later files take precedence, and can use env and earlier ones.
// missing are the variables that they use, and that have no value.
func ReadEnvFiles(tree Tree, env map[string]string, files ...string) (values map[string]string, missing []string, err error) {
	for _, warning := range listen(func() { values, err = readEnvFiles(tree, env, files) }) {
		if found := unset.FindStringSubmatch(warning); found != nil {
			missing = append(missing, found[1])
		}
	}
	return values, missing, err
}

func readEnvFiles(tree Tree, env types.Mapping, files []string) (types.Mapping, error) {
	values := types.Mapping{}
	lookup := func(name string) (string, bool) {
		if value, ok := env[name]; ok {
			return value, true
		}
		return values.Resolve(name)
	}
	for _, file := range files {
		if err := readEnvFile(tree, file, "", values, lookup); err != nil {
			return nil, err
		}
	}
	return values, nil
}

// withEnvFiles returns env with the variables that it does not have from files, or else from .env in a directory.
func withEnvFiles(tree Tree, env types.Mapping, dir string, files []string) (types.Mapping, error) {
	if len(files) == 0 {
		file := filepath.Join(dir, ".env")
		if info, err := tree.Stat(file); errors.Is(err, fs.ErrNotExist) || err == nil && info.IsDir() {
			return env, nil
		}
		files = []string{file}
	}
	values, err := readEnvFiles(tree, env, files)
	return env.Clone().Merge(values), err
}

func readEnvFile(tree Tree, file, format string, into types.Mapping, lookup dotenv.LookupFn) error {
	data, err := tree.ReadFile(file)
	if err == nil {
		data, err = envText(data)
	}
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return fmt.Errorf("env file %s not found: %w", file, osfile.Cause(err))
	case err != nil:
		return fmt.Errorf("env file %s: %w", file, osfile.Cause(err))
	case format == "raw":
		return raw(bytes.NewReader(data), file, into, lookup)
	}
	return parseEnv(tree, data, file, format, into, lookup)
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
			return fmt.Errorf("%s:%d: %q is not a valid variable name", file, n, name)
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

// resolveFiles adds env_file to the environment of the services, and label_file to their labels.
func resolveFiles(tree Tree, p *types.Project) error {
	for _, name := range meta.SortedKeys(p.Services) {
		s := p.Services[name]
		if err := resolveEnvironment(tree, &s, p.Environment); err != nil {
			return err
		}
		if len(s.LabelFiles) > 0 {
			labels, err := readEnvFiles(tree, nil, s.LabelFiles)
			if err != nil {
				return err
			}
			maps.Copy(labels, s.Labels)
			s.Labels = types.Labels(labels)
		}
		p.Services[name] = s
	}
	return nil
}

func resolveEnvironment(tree Tree, s *types.ServiceConfig, project types.Mapping) error {
	own := s.Environment.Resolve(project.Resolve)
	known, all := project.Clone().Merge(own.ToMapping()), own.ToMapping()
	for _, f := range s.EnvFiles {
		if err := readEnvFile(tree, f.Path, f.Format, all, known.Resolve); err != nil && (bool(f.Required) || !errors.Is(err, fs.ErrNotExist)) {
			return err
		}
	}
	s.Environment = all.ToMappingWithEquals().OverrideBy(own)
	return nil
}
