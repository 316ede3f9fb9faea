package main

import (
	"errors"
	"strings"

	"warren.io/warren/cmd/warrenctl"
	"warren.io/warren/runtime/node/part"
)

// isForClient reports whether a command line is one of warrenctl. Where both have a verb, it is that of the node.
func isForClient(args []string) bool {
	if len(args) > 1 && args[0] == "help" {
		args = args[1:]
	}
	if len(args) == 0 || app().Command(args[0]) != nil { // a node need not build the verbs of the client
		return false
	}
	verb := warrenctl.Verb(args)
	return verb != "" && verb != "help" && app().Command(verb) == nil
}

// clientVerbs say what warrenctl does with the verbs that warren has, too.
var clientVerbs = map[string]string{
	"run":  "warren run starts a node; to run a container: warrenctl run -it --rm IMAGE",
	"wait": "warren wait waits for this node; to wait for a resource: warrenctl wait KIND/NAME",
}

// errNoArguments follows the name of a command that was given an argument.
var errNoArguments = errors.New("takes no arguments, only flags")

// withClientHint points to warrenctl if a command has refused a word or a flag that it does not know.
func withClientHint(args []string, err error) error {
	var usage part.UsageError
	_, c := commandIn(args)
	if !errors.As(err, &usage) || c == nil || clientVerbs[c.Name] == "" {
		return err
	}
	unknownFlag := strings.Contains(err.Error(), "flag provided but not defined") // package flag has no type for it
	if !unknownFlag && !errors.Is(err, errNoArguments) {
		return err
	}
	return usagef("%w\n%s", err, clientVerbs[c.Name])
}
