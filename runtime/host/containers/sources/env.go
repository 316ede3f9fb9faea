package sources

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/opencontainers/runtime-spec/specs-go"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/containers/runtimespec"
)

const (
	// maxVariable is the kernel's limit for one variable or argument.
	maxVariable = 128<<10 - 1
	// maxExpanded limits what all references of a container stand for. Each variable can double the one before.
	maxExpanded = 2 << 20
)

// Environment is what a container is started with. containerd keeps the specification of a container on disk, so whatever has a part of a
// Secret takes another way: through files in memory that init reads.
type Environment struct {
	// Template is that of the task without anything left to look up. Variables that init adds have a Secret and no value.
	Template v1.TaskTemplate

	variables []string // NAME=value
	arguments []string // command and args, if one of them has a part of a Secret
}

// HasSecrets reports whether init has to add variables, and whether it has to replace arguments.
func (e *Environment) HasSecrets() (variables, arguments bool) {
	return len(e.variables) > 0, len(e.arguments) > 0
}

// value is a text, and a Secret of which it has a part.
type value struct{ text, secret string }

// scope has the variables that are defined so far.
type scope struct {
	names    []string
	values   map[string]value
	expanded int
}

func (s *scope) set(name string, v value) error {
	switch {
	case strings.ContainsRune(v.text, 0):
		return fmt.Errorf("%w: the value of %s has a zero byte, which no variable can have; mount it as a file", errInvalid, name)
	case len(name)+len(v.text)+1 > maxVariable || s.expanded > maxExpanded:
		return fmt.Errorf("%w: the value of %s is too long for a variable; mount it as a file", errInvalid, name)
	}
	if _, known := s.values[name]; !known {
		s.names = append(s.names, name)
	}
	s.values[name] = v
	return nil
}

func (s *scope) expand(text string) (out value) {
	out.text = v1.ExpandEnv(text, func(name string) (string, bool) {
		v, ok := s.values[name]
		s.expanded += len(v.text)
		out.secret = cmp.Or(out.secret, v.secret)
		return v.text, ok && s.expanded <= maxExpanded
	})
	return out
}

// Environment looks up the variables of a container, and expands the references to them.
func (s Store) Environment(t host.Task, network host.Attachment) (*Environment, error) {
	known := &scope{values: map[string]value{}}
	fields := map[v1.EnvField]string{
		v1.EnvTaskName: cmp.Or(t.Within, t.Name), v1.EnvTaskHostname: runtimespec.Hostname(t), v1.EnvTaskAddress: network.Address.Addr().String(),
		v1.EnvNodeName: s.Node, v1.EnvNodeAddress: network.Gateway.String(),
	}
	for _, from := range t.Template.EnvFrom {
		var err error
		if from.Field != "" {
			err = known.set(from.Name, value{text: fields[from.Field]})
		} else {
			err = s.setFrom(known, t, from)
		}
		if err != nil {
			return nil, err
		}
	}
	for _, v := range t.Template.Env {
		var err error
		switch {
		case v.Secret != "":
			err = s.setFrom(known, t, v1.EnvSource{Name: v.Name, Secret: v.Secret, Key: v.Key})
		case t.Template.ExpandEnv:
			err = known.set(v.Name, known.expand(v.Value))
		default:
			err = known.set(v.Name, value{text: v.Value})
		}
		if err != nil {
			return nil, err
		}
	}
	return known.environment(t.Template)
}

// setFrom sets the variables of a Secret or Config.
func (s Store) setFrom(known *scope, t host.Task, from v1.EnvSource) error {
	source, _ := from.Source()
	all, err := s.readOptional(t, source, from.Optional)
	if err != nil {
		return err
	}
	keys := []string{from.Key}
	if from.Key == "" {
		keys = meta.SortedKeys(all)
	} else if _, there := all[from.Key]; from.Optional && !there {
		return nil
	}
	for _, key := range keys {
		text, err := valueOf(all, source, key)
		if err != nil {
			return err
		}
		if err := known.set(cmp.Or(from.Name, from.Prefix+key), value{string(text), from.Secret}); err != nil {
			return fmt.Errorf("%w (key %s of %s)", err, key, source)
		}
	}
	return nil
}

// readOptional is Read, but an optional source that did not exist when the task was made has no keys.
func (s Store) readOptional(t host.Task, key meta.Key, optional bool) (map[string][]byte, error) {
	if optional && !slices.ContainsFunc(t.Sources, func(s host.Source) bool { return s.Key() == key }) {
		return map[string][]byte{}, nil
	}
	return s.Read(t, key)
}

func (s *scope) environment(t v1.TaskTemplate) (*Environment, error) {
	e := &Environment{Template: t}
	e.Template.Env, e.Template.EnvFrom, e.Template.ExpandEnv = nil, nil, false
	for _, name := range s.names {
		v := s.values[name]
		if v.secret != "" {
			e.variables, v.text = append(e.variables, name+"="+v.text), ""
		}
		e.Template.Env = append(e.Template.Env, v1.EnvVar{Name: name, Value: v.text, Secret: v.secret})
	}
	if !t.ExpandEnv {
		return e, nil
	}
	public, secret := slices.Concat(t.Command, t.Args), false
	whole := make([]string, len(public))
	for i, word := range public {
		v := s.expand(word)
		if len(v.text) > maxVariable || s.expanded > maxExpanded {
			return nil, fmt.Errorf("%w: command and args are too long with the variables that they refer to", errInvalid)
		}
		if whole[i] = v.text; v.secret == "" {
			public[i] = v.text
		}
		secret = secret || v.secret != ""
	}
	if e.Template.Command, e.Template.Args = public[:len(t.Command)], public[len(t.Command):]; secret {
		e.arguments = whole
	}
	return e, nil
}

// WriteEnvironment writes the files for init, after Write has made the directory of the task.
func (s Store) WriteEnvironment(task string, e *Environment, usr specs.User) error {
	if len(e.variables) == 0 {
		return nil
	}
	top, err := os.OpenRoot(s.Path(task))
	if err != nil {
		return err
	}
	defer func() { _ = top.Close() }()
	for name, list := range map[string][]string{runtimespec.EnvFile: e.variables, runtimespec.ArgsFile: e.arguments} {
		if len(list) == 0 {
			continue
		}
		owner := runtimespec.Owner{UID: int(usr.UID), GID: int(usr.GID), Mode: 0o400}
		if err := writeFile(top, name, []byte(strings.Join(list, "\x00")+"\x00"), owner); err != nil {
			return fmt.Errorf("write variables from secrets: %w", err)
		}
	}
	return nil
}

// SecretEnv returns the variables that WriteEnvironment has written for a task, as NAME=value.
func (s Store) SecretEnv(task string) ([]string, error) {
	data, err := os.ReadFile(filepath.Join(s.Path(task), runtimespec.EnvFile))
	if err != nil {
		return nil, fmt.Errorf("read variables from secrets: %w", err)
	}
	return strings.Split(strings.TrimSuffix(string(data), "\x00"), "\x00"), nil
}

// FillIn returns the command of a check or a hook with the values of its private words.
func (s Store) FillIn(task string, command []string) ([]string, error) {
	if !slices.ContainsFunc(command, v1.RefersToPrivate) {
		return command, nil
	}
	variables, err := s.SecretEnv(task)
	if err != nil {
		return nil, err
	}
	values := map[string]string{}
	for _, variable := range variables {
		name, value, _ := strings.Cut(variable, "=")
		values["$("+name+")"] = value
	}
	filled := slices.Clone(command)
	for i, word := range command {
		if value, known := values[word]; known && v1.PrivateWord(word) != "" {
			filled[i] = value
		}
	}
	return filled, nil
}
