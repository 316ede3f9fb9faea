package main

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/urfave/cli/v2"
	"go.yaml.in/yaml/v4"

	"warren.io/warren/apis/meta"
	"warren.io/warren/runtime/manifest/textfile"
	"warren.io/warren/runtime/node/part"
)

// The configuration file holds flags by their names, for a node that a service manager starts. The variable names another file,
// or none if it is empty.
const (
	configFile         = "/etc/warren/config.yaml"
	configFileVariable = "WARREN_NODE_CONFIG"
)

func configPath() (path string, named bool) {
	if path, named = os.LookupEnv(configFileVariable); !named {
		path = configFile
	}
	return path, named
}

// readConfigFile gives a command the flags of the configuration file that neither its arguments nor a variable set.
func readConfigFile(c *cli.Context) error {
	path, named := configPath()
	if path == "" || c.Command.Name == relayVerb { // a node on the same machine has other directories and ports
		return nil
	}
	text, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) && !named {
		return nil
	}
	if err != nil {
		return fmt.Errorf("configuration file: %w", err)
	}
	settings, err := parseConfig(text)
	if err != nil {
		return usagef("%s%w", path, err)
	}
	lines, err := applyConfig(c, settings)
	if err != nil {
		return usagef("%s%w", path, err)
	}
	// Values are checked by the command, whose errors begin with the flag. Nobody has typed that flag, so they get its place.
	action := c.Command.Action
	c.Command.Action = func(c *cli.Context) error {
		err := action(c)
		if usage := (part.UsageError{}); errors.As(err, &usage) {
			if m := leadingFlag.FindStringSubmatch(usage.Error()); m != nil && lines[m[1]] > 0 {
				return fmt.Errorf("%s:%d: %w", path, lines[m[1]], err)
			}
		}
		return err
	}
	return nil
}

var leadingFlag = regexp.MustCompile(`^--([a-z0-9-]+)`)

// parseConfig returns the names and values of a file in turn, from all its YAML documents. Its errors begin with the line.
func parseConfig(text []byte) (settings []*yaml.Node, err error) {
	if text, err = textfile.Decode(text); err != nil {
		return nil, fmt.Errorf(": %w", err)
	}
	for in := yaml.NewDecoder(bytes.NewReader(text)); ; {
		var doc yaml.Node
		if err := in.Decode(&doc); errors.Is(err, io.EOF) {
			return settings, nil
		} else if err != nil {
			return nil, fmt.Errorf(`: %w; write NAME: VALUE at the start of a line, with quotes around values like "[::]:7070"`, err)
		}
		switch top := doc.Content[0]; {
		case top.Kind == yaml.MappingNode:
			settings = append(settings, top.Content...)
		case top.Tag != "!!null":
			return nil, fmt.Errorf(":%d: write NAME: VALUE, with the names of flags of warren run", top.Line)
		}
	}
}

// applyConfig sets flags, and returns the line of each that it has set. Its errors begin with the line.
func applyConfig(c *cli.Context, settings []*yaml.Node) (map[string]int, error) {
	var known []string
	for _, f := range slices.Concat(runFlags(), networkFlags()) {
		known = append(known, f.Names()[0])
	}
	seen, lines := map[string]bool{}, map[string]int{}
	for i := 0; i < len(settings); i += 2 {
		key, value := settings[i], settings[i+1]
		name := key.Value
		if !slices.Contains(known, name) {
			hint := "see warren run --help"
			if near := meta.Suggest(name, known); near != "" {
				hint = fmt.Sprintf("did you mean %q?", near)
			}
			return nil, fmt.Errorf(":%d: %q is not a flag of warren run; %s", key.Line, name, hint)
		}
		if seen[name] {
			return nil, fmt.Errorf(":%d: %s is listed twice", key.Line, name)
		}
		seen[name] = true
		if flagNamed(c, name) == nil || c.IsSet(name) {
			continue
		}
		values, err := settingValues(value, flagNamed(c, name))
		if err != nil {
			return nil, fmt.Errorf(":%d: %s: %w", value.Line, name, err)
		}
		for _, v := range values {
			if err := setFlag(c, name, v); err != nil {
				return nil, fmt.Errorf(":%d: %s: %w", value.Line, name, err)
			}
		}
		lines[name] = value.Line
	}
	return lines, nil
}

// flagNamed returns the flag of a command with a name, or nil.
func flagNamed(c *cli.Context, name string) cli.Flag {
	i := slices.IndexFunc(c.Command.Flags, func(f cli.Flag) bool { return f.Names()[0] == name })
	if i < 0 {
		return nil
	}
	return c.Command.Flags[i]
}

// settingValues returns the text of a value, or of each of a list for a flag that may be repeated.
func settingValues(value *yaml.Node, flag cli.Flag) ([]string, error) {
	_, repeats := flag.(*cli.StringSliceFlag)
	_, isSwitch := flag.(*cli.BoolFlag)
	switch {
	case value.Kind == yaml.AliasNode:
		return settingValues(value.Alias, flag)
	case value.Kind == yaml.ScalarNode && value.Tag == "!!null":
		return nil, errors.New("has no value")
	case value.Tag == "!!bool" && !isSwitch:
		return nil, fmt.Errorf("expected a value, got %s; leave the line out for the default", value.Value)
	case value.Kind == yaml.ScalarNode:
		return []string{value.Value}, nil
	case value.Kind != yaml.SequenceNode || !repeats:
		return nil, errors.New("expected a single value")
	}
	var out []string
	for _, v := range value.Content {
		if v.Kind != yaml.ScalarNode || v.Tag == "!!null" {
			return nil, errors.New("expected a list of values")
		}
		out = append(out, v.Value)
	}
	return out, nil
}

// switches are the spellings of true and false in YAML 1.1, which most people know.
var switches = map[string]string{"yes": "true", "y": "true", "on": "true", "no": "false", "n": "false", "off": "false"}

// setFlag sets a flag. The library's errors do not say what is allowed.
func setFlag(c *cli.Context, name, text string) error {
	switch flagNamed(c, name).(type) {
	case *cli.BoolFlag:
		if word := strings.ToLower(text); c.Set(name, cmp.Or(switches[word], word)) != nil {
			return fmt.Errorf("%q: must be true or false", text)
		}
	case *cli.IntFlag:
		number := strings.TrimSuffix(text, ".0")
		if n, err := strconv.Atoi(number); err == nil {
			number = strconv.Itoa(n) // the library would take 075 for octal
		}
		if c.Set(name, number) != nil {
			return fmt.Errorf("%q: must be a whole number without a unit", text)
		}
	case *cli.DurationFlag:
		if _, err := time.ParseDuration(text); err != nil {
			return fmt.Errorf("%q: write a duration with the units s, m or h, like 90s or 24h", text)
		}
		return c.Set(name, text)
	default:
		return c.Set(name, text)
	}
	return nil
}
