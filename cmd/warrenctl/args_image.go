package warrenctl

import (
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"warren.io/warren/cmd/warrenctl/internal/ctl"
)

func (l *commandLine) hasFlag(name string) bool {
	return slices.ContainsFunc(l.flagDefs(), func(f cli.Flag) bool { return slices.Contains(f.Names(), name) })
}

// endsWithImage reports whether the last word was the image of docker run or docker service create, so that the rest belongs to the
// container. With --image that word is a name, and flags may follow.
func (l *commandLine) endsWithImage(rest []string) bool {
	if path := l.path(); path != "run" && path != "service create" || len(l.positional) != 1 {
		return false
	}
	if len(rest) > 0 && !isFlag(rest[0]) {
		rest = nil
	}
	return !slices.ContainsFunc(slices.Concat(l.ownFlags, beforeDashes(rest)), isFlagNamed("image"))
}

// addImageArgs adds the words after an image.
func (l *commandLine) addImageArgs(rest []string) error {
	if len(rest) > 0 && rest[0] == "--" {
		rest = rest[1:]
	} else if slices.ContainsFunc(beforeDashes(rest), isFlagNamed("dry-run")) { // somebody who means ours must not start a container
		return ctl.WithHint(ctl.Usagef("--dry-run is after the image, where it would be an argument of the container"),
			"write it before %s; or, to pass it to the container, write -- after %[1]s", l.positional[0])
	}
	l.positional = append(l.positional, rest...)
	return nil
}

func beforeDashes(args []string) []string {
	if at := slices.Index(args, "--"); at >= 0 {
		return args[:at]
	}
	return args
}

func isFlagNamed(name string) func(string) bool {
	return func(arg string) bool { return arg == "--"+name || strings.HasPrefix(arg, "--"+name+"=") }
}
