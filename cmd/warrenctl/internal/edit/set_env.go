package edit

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/resource"
	"warren.io/warren/cmd/warrenctl/internal/write"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/store"
)

const envExample = "warrenctl set env service/web NAME=VALUE"

func envFlags() []cli.Flag {
	return []cli.Flag{
		&cli.StringSliceFlag{Name: "env", Aliases: []string{"e"}, KeepSpace: true, Usage: "set `NAME=VALUE`; - reads such lines from stdin"},
		&cli.StringFlag{Name: "from", Usage: "refer to each key of `secret/NAME` or config/NAME, by its name in upper case"},
		&cli.StringSliceFlag{Name: "keys", Usage: "with --from, only these `KEYS`, separated by commas"},
		&cli.StringFlag{Name: "prefix", Usage: "prefix the names with this `TEXT`"},
		&cli.StringFlag{Name: "containers", Aliases: []string{"c"}, Value: "*", Usage: "change only the container with this `NAME`"},
		&cli.BoolFlag{Name: "overwrite", Value: true, Usage: "replace existing values; --overwrite=false refuses to"},
		&cli.BoolFlag{Name: "list", Usage: "print the variables, without the values of secrets"},
	}
}

// envChange sets or removes a variable. Its value is in plain, or in the Config that from names.
type envChange struct {
	plain  v1.EnvVar
	from   v1.EnvSource
	remove bool
}

func runSetEnv(p *ctl.Program, c *cli.Context) error {
	names, changes, err := parseEnvChanges(p, c)
	if err != nil {
		return err
	}
	x, err := workloadSelection(c, names, envExample)
	switch given := len(changes) > 0 || c.IsSet("from"); {
	case err != nil:
		return err
	case c.IsSet("keys") && !c.IsSet("from"):
		return ctl.Usagef("--keys needs --from")
	case c.Bool("list") && (given || c.IsSet("output")):
		return ctl.Usagef("--list changes nothing, and has one format; use it alone")
	case c.Bool("list"):
		c.Context = store.WithMajority(c.Context, false)
		return listEnv(p, c, x)
	case !given:
		return ctl.WithHint(ctl.Usagef("set env needs NAME=VALUE, NAME-, --from or --list"), "%s", envExample)
	case c.IsSet("from"):
		more, err := envReferences(p, c)
		if err != nil {
			return err
		}
		changes = append(changes, more...)
	}
	return changeSelection(p, c, x, "env updated", func(o meta.Object) error {
		all, err := containersOf(o, c.String("containers"))
		for _, one := range all {
			for _, change := range changes {
				if !change.apply(one, c.Bool("overwrite")) {
					return fmt.Errorf("%s already has %s, and --overwrite is false", ctl.RefName(o.Key().Kind, o.Key().Name), change.plain.Name)
				}
			}
		}
		return err
	})
}

// parseEnvChanges separates names from changes: names have no '=' and do not end with '-'.
func parseEnvChanges(p *ctl.Program, c *cli.Context) (names []string, changes []envChange, err error) {
	set := func(name, value string) {
		changes = append(changes, envChange{plain: v1.EnvVar{Name: c.String("prefix") + name, Value: value}})
	}
	words := c.Args().Slice()
	for i, w := range append(words, c.StringSlice("env")...) {
		switch name, value, ok := strings.Cut(w, "="); {
		case w == manifest.Stdin:
			data, err := readDataFile(p, &dataValues{}, w)
			if err != nil {
				return nil, nil, err
			}
			all, err := parseEnvFile(data)
			if err != nil {
				return nil, nil, fmt.Errorf("stdin: %w", err)
			}
			for _, v := range all {
				set(v.name, v.value)
			}
		case ok:
			set(name, value)
		case strings.HasSuffix(w, "-"):
			changes = append(changes, envChange{plain: v1.EnvVar{Name: strings.TrimSuffix(w, "-")}, remove: true})
		case i >= len(words):
			return nil, nil, ctl.Usagef("--env: use NAME=VALUE") // do not print the text, which may be the value
		default:
			names = append(names, w)
		}
	}
	return names, changes, nil
}

var notInVariable = meta.Pattern(`[^A-Z0-9_]`)

// envReferences returns a variable for each key of --from.
func envReferences(p *ctl.Program, c *cli.Context) (changes []envChange, err error) {
	from, err := resource.KeyOf(c.String("from"))
	if err != nil || from.Kind != v1.SecretKind.Name && from.Kind != v1.ConfigKind.Name {
		return nil, ctl.Usagef("--from %s: use secret/NAME or config/NAME", c.String("from"))
	}
	s, err := p.Client(c)
	if err != nil {
		return nil, err
	}
	o, err := s.Get(c.Context, from)
	if err != nil {
		return nil, ctl.ObjectError(from, err)
	}
	there := write.KeysIn(o)
	keys := there
	if c.IsSet("keys") {
		keys = strings.Split(strings.Join(c.StringSlice("keys"), ","), ",")
	}
	for _, key := range keys {
		if !slices.Contains(there, key) {
			return nil, fmt.Errorf("%s has no key %s; its keys: %s", c.String("from"), key, strings.Join(there, ", "))
		}
		name := c.String("prefix") + notInVariable().ReplaceAllString(strings.ToUpper(key), "_")
		change := envChange{plain: v1.EnvVar{Name: name, Secret: from.Name, Key: key}}
		if from.Kind == v1.ConfigKind.Name {
			change = envChange{plain: v1.EnvVar{Name: name}, from: v1.EnvSource{Name: name, Config: from.Name, Key: key}}
		}
		changes = append(changes, change)
	}
	return changes, nil
}

// apply changes a variable in its place, since the order is part of the template. It returns false if that needs overwrite.
func (e envChange) apply(c container, overwrite bool) bool {
	i := slices.IndexFunc(*c.env, func(v v1.EnvVar) bool { return v.Name == e.plain.Name })
	j := slices.IndexFunc(*c.envFrom, func(v v1.EnvSource) bool { return v.Name == e.plain.Name })
	if !overwrite && !e.remove && (i >= 0 && (*c.env)[i] != e.plain || j >= 0 && (*c.envFrom)[j] != e.from) {
		return false
	}
	*c.env = setItem(*c.env, i, e.plain, !e.remove && e.from.Name == "")
	*c.envFrom = setItem(*c.envFrom, j, e.from, e.from.Name != "")
	return true
}

// setItem replaces or removes the item at i. If i is -1, there is none.
func setItem[S ~[]T, T any](all S, i int, item T, wanted bool) S {
	switch {
	case wanted && i < 0:
		return append(all, item)
	case wanted:
		all[i] = item
	case i >= 0 && len(all) == 1:
		return nil
	case i >= 0:
		return slices.Delete(all, i, i+1)
	}
	return all
}

func listEnv(p *ctl.Program, c *cli.Context, x *resource.Selection) error {
	s, keys, err := x.Resolve(p, c)
	if err != nil {
		return err
	}
	for _, key := range keys {
		o, err := s.Get(c.Context, key)
		if err != nil {
			return ctl.ObjectError(key, err)
		}
		all, err := containersOf(o, c.String("containers"))
		if err != nil {
			return err
		}
		for _, one := range all {
			p.Printf("# %s%s\n", ctl.RefName(key.Kind, key.Name), ctl.When(one.name != "", ", container "+one.name))
			printEnv(p, one)
		}
	}
	return nil
}

func printEnv(p *ctl.Program, c container) {
	for _, v := range *c.envFrom {
		from := string(v.Field)
		if key, ok := v.Source(); ok {
			from = ctl.RefName(key.Kind, key.Name) + ctl.When(v.Key != "", ", key "+v.Key)
		}
		p.Printf("# %s from %s\n", cmp.Or(v.Name, v.Prefix+"*"), from)
	}
	for _, v := range *c.env {
		if v.Secret != "" {
			p.Printf("# %s from secret/%s, key %s\n", v.Name, v.Secret, v.Key)
		} else {
			p.Printf("%s=%s\n", v.Name, v.Value)
		}
	}
}
