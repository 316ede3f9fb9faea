package oneoff

import (
	"errors"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
)

// This file has the flags of docker service create, docker service update and docker run, and what they do to a service.

// Verb is a set of the verbs that have these flags.
type Verb int

// The verbs.
const (
	ForCreate Verb = 1 << iota
	ForUpdate
	ForRun
	forDebug

	forServices  = ForCreate | ForUpdate
	forCreations = ForCreate | ForRun
	allVerbs     = ForCreate | ForUpdate | ForRun
)

// flagTarget is what flags change.
type flagTarget struct {
	*v1.ServiceSpec
	service *v1.Service
	getenv  func(string) string
}

type setter func(t flagTarget, value string) error

// option is a flag. It has one of set, add and toggle.
type option struct {
	names string // separated by spaces
	verbs Verb
	usage string

	set    setter
	toggle func(t flagTarget, on bool)
	// add is called for each time that the flag is given. If there is remove, too, Update has NAME-add and NAME-rm instead of NAME.
	add, remove setter
	removes     string // what NAME-rm takes
}

// binding is a flag of a verb, and what it does.
type binding struct {
	flag cli.Flag
	do   func(c *cli.Context, t flagTarget) error
}

// bindings returns the flags of a verb. Removals come first, so that --env-rm A --env-add A=1 leaves a variable, as in Docker.
func (v Verb) bindings() []binding {
	var removals, others []binding
	for _, o := range slices.Concat(taskOptions(), limitOptions(), serviceOptions(), updateOptions(), healthOptions()) {
		names := strings.Fields(o.names)
		switch {
		case o.verbs&v == 0:
		case o.toggle != nil:
			others = append(others, binding{&cli.BoolFlag{Name: names[0], Aliases: names[1:], Usage: o.usage},
				func(c *cli.Context, t flagTarget) error { o.toggle(t, c.Bool(names[0])); return nil }})
		case o.set != nil:
			others = append(others, binding{&cli.StringFlag{Name: names[0], Aliases: names[1:], Usage: o.usage},
				func(c *cli.Context, t flagTarget) error { return o.set(t, c.String(names[0])) }})
		case v == ForUpdate && o.remove != nil:
			others = append(others, repeated([]string{names[0] + "-add"}, o.usage, o.add))
			removals = append(removals, repeated([]string{names[0] + "-rm"}, "remove "+o.removes, o.remove))
		default:
			others = append(others, repeated(names, o.usage, o.add))
		}
	}
	return append(removals, others...)
}

func repeated(names []string, usage string, each setter) binding {
	flag := &cli.StringSliceFlag{Name: names[0], Aliases: names[1:], Usage: usage, KeepSpace: true}
	return binding{flag, func(c *cli.Context, t flagTarget) error {
		for _, value := range c.StringSlice(names[0]) {
			if err := each(t, value); err != nil {
				return err
			}
		}
		return nil
	}}
}

// Flags returns the flags of a verb, sorted by name.
func (v Verb) Flags() []cli.Flag {
	byName := map[string]cli.Flag{} // Names runs a regular expression, which is too slow for each comparison of a sort
	for _, b := range v.bindings() {
		byName[b.flag.Names()[0]] = b.flag
	}
	return ctl.Collect(meta.SortedKeys(byName), func(name string) cli.Flag { return byName[name] })
}

// Apply changes the fields of a service for which flags were given, and no others.
func (v Verb) Apply(p *ctl.Program, c *cli.Context, s *v1.Service) error {
	if v == ForUpdate && len(s.Spec.Networks) == 0 && slices.ContainsFunc(c.StringSlice("network-add"), func(n string) bool { return n != hostNetwork }) {
		s.Spec.Networks = []string{v1.DefaultNetwork} // joining a network does not leave this one
	}
	if c.Bool("no-healthcheck") && slices.ContainsFunc(c.LocalFlagNames(), func(name string) bool { return strings.HasPrefix(name, "health-") }) {
		return ctl.Usagef("use either --no-healthcheck or the flags of a check")
	}
	var wrong []error
	for _, b := range v.bindings() {
		name := b.flag.Names()[0]
		if !c.IsSet(name) {
			continue
		}
		if v != ForRun && hasTemplate(c, name) {
			wrong = append(wrong, ctl.Usagef("--%s: templates like {{.Task.Slot}} are not expanded; a manifest has envFrom, "+
				"envTemplates, templates in hostname, and volumes with perSlot", name))
		} else if err := b.do(c, flagTarget{&s.Spec, s, p.Getenv}); err != nil {
			wrong = append(wrong, ctl.Usagef("--%s: %w", name, err))
		}
	}
	return errors.Join(wrong...)
}

// unmatchedFlags returns the flags of service update that find nothing to remove in a service. As in Docker that is no error, so that a script
// can run twice.
func unmatchedFlags(p *ctl.Program, c *cli.Context, s *v1.Service) (flags []string) {
	for _, b := range ForUpdate.bindings() {
		name := b.flag.Names()[0]
		if !strings.HasSuffix(name, "-rm") || !c.IsSet(name) {
			continue
		}
		was := meta.CloneOf(s)
		if len(was.Spec.Networks) == 0 && c.IsSet("network-add") {
			was.Spec.Networks = []string{v1.DefaultNetwork}
		}
		if is := meta.CloneOf(was); b.do(c, flagTarget{&is.Spec, is, p.Getenv}) == nil && len(meta.Diff(was, is)) == 0 {
			flags = append(flags, "--"+name)
		}
	}
	return flags
}

var dockerTemplate = meta.Pattern(`\{\{[^}]*\.(Service|Node|Task)\.`)

// hasTemplate reports whether a flag has a template that Docker expands for each task. As text it would give all tasks the same value.
func hasTemplate(c *cli.Context, flag string) bool {
	switch flag {
	case "hostname":
		return dockerTemplate().MatchString(c.String(flag))
	case "env", "env-add", "mount", "mount-add":
		return slices.ContainsFunc(c.StringSlice(flag), dockerTemplate().MatchString)
	}
	return false
}
