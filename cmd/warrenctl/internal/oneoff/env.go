package oneoff

import (
	"errors"
	"fmt"
	"os"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/manifest/loader"
	"warren.io/warren/runtime/manifest/textfile"
)

// fromFile marks a variable of --env-file, in place of the Secret whose name is not known yet.
const fromFile = "-"

// hideEnvFiles moves the values that a new workload has from --env-file to a Secret, since every viewer can read the
// workload. It returns that Secret, or nil. It has to follow each Apply of a verb with that flag.
func hideEnvFiles(o meta.Object) *v1.Secret {
	var names []string
	env := v1.TemplateOf(o).Env
	for i := range env {
		if env[i].Secret == fromFile {
			names, env[i].Secret = append(names, env[i].Name), ""
		}
	}
	return loader.HideVariables(o, names)
}

func addEnv(t flagTarget, s string) error { return setEnv(t, s, "") }

func setEnv(t flagTarget, s, secret string) error {
	name, value, given := strings.Cut(s, "=")
	if !given {
		if value = t.getenv(name); value == "" {
			return nil // as in Docker, the task does not have it either
		}
	}
	if name == "" {
		return errors.New("has no name before the '='") // the value may be a password
	}
	if t.ExpandEnv {
		value = strings.ReplaceAll(value, "$", "$$") // Docker expands nothing
	}
	t.Env = replace(t.Env, v1.EnvVar{Name: name, Value: value, Secret: secret}, func(v v1.EnvVar) bool { return v.Name == name })
	return nil
}

func removeEnv(t flagTarget, s string) error {
	name, _, _ := strings.Cut(s, "=")
	t.Env = without(t.Env, func(v v1.EnvVar) bool { return v.Name == name })
	t.EnvFrom = without(t.EnvFrom, func(v v1.EnvSource) bool { return v.Name == name && name != "" })
	return nil
}

// addEnvFile reads a file as docker does: quotes are part of the values.
func addEnvFile(t flagTarget, path string) error {
	data, err := os.ReadFile(path)
	if err == nil {
		data, err = textfile.Decode(data)
	}
	if err != nil {
		return err
	}
	for i, line := range strings.Split(string(data), "\n") {
		if line = strings.TrimLeft(strings.TrimSuffix(line, "\r"), " \t"); line == "" || line[0] == '#' {
			continue
		}
		if name, _, _ := strings.Cut(line, "="); strings.ContainsAny(name, " \t") || setEnv(t, line, fromFile) != nil {
			return fmt.Errorf("%s: line %d is not NAME=value", path, i+1)
		}
	}
	return nil
}
