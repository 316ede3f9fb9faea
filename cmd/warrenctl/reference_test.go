package warrenctl

import (
	"slices"
	"strings"
	"testing"

	"github.com/urfave/cli/v2"

	"warren.io/warren/cmd/internal/commandref"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
)

func TestCommandReference(t *testing.T) {
	app := newApp(&ctl.Program{})
	reference := commandref.Reference{
		Program: "warrenctl", GlobalFlags: app.Flags,
		Intro: "`warrenctl` manages a cluster. Each page has what `warrenctl VERB --help` prints, and all verbs take the\n" +
			"[global flags](#global-flags). See also the [commands of warren](warren.md) and [the manual](../topics.md).",
		IsTopic: func(name string) bool { return slices.Contains(topicNames(), name) },
		DescribeFlag: func(f cli.Flag) (names, text string) {
			names = ctl.CommaList(f.Names(), dashedFlag)
			line := describeFlag(f.(cli.DocGenerationFlag))
			return names, strings.TrimSpace(strings.TrimPrefix(line, names))
		},
	}
	for _, g := range groupsOf(app) {
		reference.Groups = append(reference.Groups, commandref.Group{Title: g.title, Commands: g.verbs})
	}
	if err := reference.Check("help/commands", *update); err != nil {
		t.Error(err)
	}
}

func TestCommandReferenceIsNotEmbedded(t *testing.T) {
	if _, err := topics.ReadDir("help/commands"); err == nil {
		t.Error("help/commands is embedded, but the binary has the help of its commands already")
	}
}
