package warrenctl

import (
	"cmp"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/urfave/cli/v2"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/cluster"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/resource"
	"warren.io/warren/cmd/warrenctl/internal/write"
)

// commandLine is a parsed command line, in which flags may stand before and after names.
type commandLine struct {
	command, subcommand *cli.Command
	pendingFlags        []string // flags before the verb that they belong to
	globalFlags         []string // flags of warrenctl itself
	groupFlags          []string // flags of a command that stand before its subcommand
	ownFlags            []string // flags of the verb
	positional          []string // all other arguments
	help                bool
}

// args returns the arguments in the order that the cli package expects: flags first.
func (l *commandLine) args(name string) []string {
	out := append([]string{name}, l.globalFlags...)
	if l.command != nil {
		out = append(append(out, l.command.Name), l.groupFlags...)
	}
	if l.subcommand != nil {
		out = append(out, l.subcommand.Name)
	}
	out = append(out, l.ownFlags...)
	return append(append(out, "--"), l.positional...)
}

// parseArgs parses a command line. Its errors suggest what may have been meant.
func parseArgs(app *cli.App, args []string) (*commandLine, error) {
	l := &commandLine{}
	for args = l.expandAliases(args); len(args) > 0; args = l.expandAliases(args) {
		arg := args[0]
		args = args[1:]
		switch {
		case arg == "--":
			l.positional = append(l.positional, args...)
			args = nil
		case arg == "-h" || arg == "--help":
			l.help = true
		case isFlag(arg):
			rest, err := l.addFlag(app, arg, args)
			if err != nil {
				return nil, err
			}
			args = l.withImpliedVerb(rest)
		case l.command == nil && verbHints[arg] != "":
			return nil, foreignVerbError(arg, args)
		default:
			if err := l.addWord(app, arg); err != nil {
				return nil, err
			}
			if l.hasCommand() {
				args, l.pendingFlags = append(l.pendingFlags, args...), nil
			}
			if l.endsWithCommand() {
				l.positional, args = append(l.positional, args...), nil
			}
			if l.endsWithImage(args) {
				return l, l.addImageArgs(args)
			}
		}
	}
	switch {
	case len(l.pendingFlags) > 0:
		return nil, l.unknownFlagError(app, l.pendingFlags[0])
	case l.command == nil:
		l.help = true
	case !l.hasCommand() && !l.help:
		return nil, ctl.WithHint(ctl.Usagef("%s needs one of %s", l.command.Name, strings.Join(commandNames(l.command.Subcommands), ", ")),
			"warrenctl %s --help", l.command.Name)
	case l.target().ArgsUsage == "" && len(l.positional) > 0 && !l.help:
		return nil, l.tooManyError()
	case slices.Contains(serviceVerbs, l.command.Name):
		l.positional = qualifyServices(l.positional, l.isGiven("project"))
	}
	return l, nil
}

// endsWithCommand reports whether the rest of the words belongs to a command in a task.
func (l *commandLine) endsWithCommand() bool {
	if l.path() == "compose run" {
		return len(l.positional) == 1
	}
	return l.target().Name == "exec" && len(l.positional) == 2
}

func isFlag(arg string) bool { return len(arg) > 1 && arg[0] == '-' }

// hasCommand reports whether the command is complete, so that only names follow.
func (l *commandLine) hasCommand() bool {
	return l.command != nil && (len(l.command.Subcommands) == 0 || l.subcommand != nil)
}

// expandAliases replaces aliases at the beginning of args.
func (l *commandLine) expandAliases(args []string) []string {
	if len(args) == 0 || l.hasCommand() && !isFlag(args[0]) {
		return args
	}
	for n := min(2, len(args)); n > 0; n-- {
		means, ok := l.alias(strings.Join(args[:n], " "))
		if !ok || !isFlag(args[0]) && isFlag(args[n-1]) { // a verb and its flag, which are read one by one
			continue
		}
		if means != "" && !isFlag(means) {
			l.command = nil // the alias contains it
		}
		return l.expandAliases(append(strings.Fields(means), args[n:]...))
	}
	return args
}

// alias returns what a word or flag of another program is called here.
func (l *commandLine) alias(said string) (string, bool) {
	if said == "--dry-run=server" && l.hasFlag(write.ServerDryRun) {
		return "--" + write.ServerDryRun, true
	}
	means, ok := aliases[strings.TrimSpace(l.path()+" "+said)]
	if !ok && l.path() == "service" && l.command.Command(said) == nil { // the word may precede any verb
		means, ok = aliases[said]
	}
	if !ok {
		means, ok = aliases["* "+said]
	}
	return means, ok
}

// qualifyServices adds service/ to words that can only be names. In a project, they may be those of a Compose file.
func qualifyServices(words []string, inProject bool) []string {
	if len(words) == 0 {
		return nil
	}
	isName := func(word string) bool {
		return resource.IsName(word) || inProject && resource.IsName(strings.ToLower(strings.ReplaceAll(word, "_", "-")))
	}
	if kind, _, _ := strings.Cut(words[0], "="); !strings.Contains(kind, "/") && !isName(kind) {
		return words
	}
	out := slices.Clone(words)
	for i, w := range out {
		if name, _, _ := strings.Cut(w, "="); isName(name) {
			out[i] = ctl.RefName(v1.ServiceKind.Name, w)
		}
	}
	return out
}

// target returns the most specific command: image rm, or get.
func (l *commandLine) target() *cli.Command { return cmp.Or(l.subcommand, l.command) }

// path returns the command as users type it.
func (l *commandLine) path() string {
	switch {
	case l.subcommand != nil:
		return l.command.Name + " " + l.subcommand.Name
	case l.command != nil:
		return l.command.Name
	}
	return ""
}

// tooManyError reports an unexpected argument, and where it may belong.
func (l *commandLine) tooManyError() error {
	if l.subcommand != nil && l.subcommand.Name == cluster.UnlockVerb {
		return ctl.WithHint(ctl.Usagef("unexpected argument %q: pass the key on stdin or in a file, "+
			"since other users can read arguments and shells store them", l.positional[0]), "warrenctl cluster unlock, which prompts for it")
	}
	err := ctl.Usagef("unexpected argument %q: %s takes no names", l.positional[0], l.path())
	if l.hasFlag("for") {
		return ctl.WithHint(err, "warrenctl %s --for %s", l.path(), resource.ExampleRef(l.positional[0]))
	}
	return ctl.WithHint(err, "warrenctl %s --help", l.path())
}

// foreignVerbError names the equivalent of a verb of kubectl or docker, even if one of ours is spelled similarly.
func foreignVerbError(verb string, rest []string) error {
	hint := verbHints[verb]
	if len(rest) > 0 && subverbHints[verb+" "+rest[0]] != "" {
		verb += " " + rest[0]
		hint = subverbHints[verb]
	}
	return ctl.WithHint(ctl.Usagef("unknown verb %q", verb), "%s", hint)
}

// addWord adds a verb, a subcommand or a name.
func (l *commandLine) addWord(app *cli.App, word string) error {
	var err error
	switch {
	case l.command == nil:
		l.command, err = findCommand(app.Commands, word, "unknown verb %q")
	case l.path() == "service" && l.command.Command(word) == nil && app.Command(word) != nil: // service logs, service scale
		l.command = app.Command(word)
	case subverbHints[l.path()+" "+word] != "":
		err = ctl.WithHint(ctl.Usagef("unknown verb %q of %s", word, l.path()), "%s", subverbHints[l.path()+" "+word])
	case l.impliesSubcommand():
		err = l.addSubcommandOrName(word)
	case !l.hasCommand():
		l.subcommand, err = findCommand(l.command.Subcommands, word, "unknown verb %q of "+l.command.Name)
	default:
		l.positional = append(l.positional, word)
	}
	return err
}

func findCommand(all []*cli.Command, word, wrong string) (*cli.Command, error) {
	for _, c := range all {
		if c.HasName(word) || c.Name == resource.KindAliases[strings.ToLower(word)] {
			return c, nil
		}
	}
	err := ctl.Usagef(wrong, word)
	if near := meta.Suggest(strings.ToLower(word), commandNames(all)); near != "" {
		return nil, ctl.Usagef("%v; did you mean %q?", err, near)
	}
	return nil, ctl.WithHint(err, "%s", cmp.Or(verbHints[word], "warrenctl help"))
}

func commandNames(all []*cli.Command) []string {
	return ctl.Collect(all, func(c *cli.Command) string { return c.Name })
}

// addFlag adds a flag, with its value from the following arguments if it needs one, and returns the rest.
func (l *commandLine) addFlag(app *cli.App, arg string, rest []string) ([]string, error) {
	name, value, given := strings.Cut(strings.TrimLeft(arg, "-"), "=")
	f, own := l.findFlag(app, name)
	if f == nil && !strings.HasPrefix(arg, "--") && len(name) > 1 { // -ojson, -wf
		if first, _ := l.findFlag(app, name[:1]); first != nil {
			more := arg[2:]
			if isBoolFlag(first) {
				more = "-" + more
			}
			return append([]string{arg[:2], more}, rest...), nil
		}
	}
	switch {
	case f == nil && !l.hasCommand():
		return l.deferFlag(app, arg, rest), nil
	case f == nil:
		return nil, l.unknownFlagError(app, arg)
	case f == ignoredFlag:
		return rest, nil
	}
	if !given && !isBoolFlag(f) {
		if len(rest) == 0 {
			return nil, ctl.Usagef("flag %s needs a value", arg)
		}
		value, given, rest = rest[0], true, rest[1:]
	}
	all := &l.globalFlags
	if own && l.hasCommand() {
		all = &l.ownFlags
	} else if own {
		all = &l.groupFlags
	}
	out := dashedFlag(flagName(f, name, *all))
	if given {
		out += "=" + daysToHours(f, value)
	}
	*all = append(*all, out)
	return rest, nil
}

// flagName returns the name under which to pass a flag to the cli package: as it was typed if that is one of its names, and the
// same name each time.
func flagName(f cli.Flag, typed string, before []string) string {
	for _, was := range before {
		if name, _, _ := strings.Cut(strings.TrimLeft(was, "-"), "="); slices.Contains(f.Names(), name) {
			return name
		}
	}
	if !slices.Contains(f.Names(), typed) {
		return f.Names()[0]
	}
	return typed
}

func isBoolFlag(f cli.Flag) bool {
	_, single := f.(*cli.BoolFlag)
	return single
}

// deferFlag keeps a flag for the verb that follows, with the next argument as its value unless that is the verb.
func (l *commandLine) deferFlag(app *cli.App, arg string, rest []string) []string {
	l.pendingFlags = append(l.pendingFlags, arg)
	if len(rest) == 0 || strings.Contains(arg, "=") || isFlag(rest[0]) {
		return rest
	}
	next := commandLine{command: l.command}
	isValue := l.impliesSubcommand() && takesValue(l.command.Subcommands, arg) // any word could be a name there
	if _, said := l.alias(rest[0]); !isValue && (said || next.addWord(app, rest[0]) == nil) {
		return rest
	}
	l.pendingFlags = append(l.pendingFlags, rest[0])
	return rest[1:]
}

// dayUnit matches days, which time.ParseDuration does not support.
var dayUnit = meta.Pattern(`^\d+d`)

// daysToHours converts the days in a duration to hours.
func daysToHours(f cli.Flag, value string) string {
	if _, lasts := f.(*cli.DurationFlag); !lasts && f.Names()[0] != "since" {
		return value
	}
	return dayUnit().ReplaceAllStringFunc(value, func(d string) string {
		n, err := strconv.Atoi(strings.TrimSuffix(d, "d"))
		if err != nil {
			return d
		}
		return strconv.Itoa(24*n) + "h"
	})
}

// ignoredFlag stands for flags that have no effect here.
var ignoredFlag = &cli.BoolFlag{}

func (l *commandLine) findFlag(app *cli.App, name string) (flag cli.Flag, own bool) {
	for _, f := range l.flagDefs() {
		if slices.Contains(f.Names(), name) {
			return f, true
		}
	}
	for _, f := range app.Flags {
		if slices.Contains(f.Names(), name) {
			return f, false
		}
	}
	switch means, ok := l.alias(dashedFlag(name)); {
	case !ok || means != "" && !isFlag(means):
		return nil, false
	case means == "":
		return ignoredFlag, true
	default:
		return l.findFlag(app, strings.TrimLeft(means, "-"))
	}
}

func (l *commandLine) flagDefs() []cli.Flag {
	if c := l.target(); c != nil {
		return c.Flags
	}
	return nil
}

func (l *commandLine) unknownFlagError(app *cli.App, arg string) error {
	name, _, _ := strings.Cut(strings.TrimLeft(arg, "-"), "=")
	var all []string
	for _, f := range append(slices.Clone(l.flagDefs()), app.Flags...) {
		for _, n := range f.Names() {
			if len(n) > 1 {
				all = append(all, n)
			}
		}
	}
	verb, help := "", "warrenctl --help"
	if path := l.path(); path != "" {
		verb, help = " of "+path, "warrenctl "+path+" --help"
	}
	err := ctl.Usagef("unknown flag %s%s", strings.SplitN(arg, "=", 2)[0], verb)
	if group := (commandLine{command: l.command}); l.subcommand != nil && group.hasFlag(name) {
		return ctl.Usagef("%v; write it before %s", err, l.subcommand.Name)
	}
	if flagHints[name] == noNamespaces && l.hasFlag("project") {
		return ctl.Usagef("%v; use --project, since each namespace of your manifests is a project", err)
	}
	if why := cmp.Or(verbFlagHints[l.path()+" "+name], flagHints[name]); why != "" {
		return ctl.Usagef("%v; %s", err, why)
	}
	if near := meta.Suggest(name, all); near != "" && len(name) > 1 {
		return ctl.Usagef("%v; did you mean %q?", err, dashedFlag(near))
	}
	return ctl.WithHint(err, "%s", help)
}

func dashedFlag(name string) string {
	if len(name) == 1 {
		return "-" + name
	}
	return "--" + name
}

// flagInError matches the way in which the cli package names a flag with an invalid value.
var flagInError = meta.Pattern(` for (flag )?-(\S+?)(: .*)?$`)

// flagValueError rewrites an error of the cli package about the value of a flag.
func flagValueError(_ *cli.Context, err error, _ bool) error {
	text := flagInError().ReplaceAllString(err.Error(), " for flag --$2")
	if regexp.MustCompile(`--(timeout|interval|confirm)$`).MatchString(text) {
		text += "; use 30s, 5m or 1h"
	}
	return ctl.Usagef("%s", text)
}
