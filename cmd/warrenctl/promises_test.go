package warrenctl

import (
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/urfave/cli/v2"

	"warren.io/warren/cmd/warrenctl/internal/ctl"
)

// TestEveryVerbIsDrawn fails for a new verb until the generator of the simulation has a cause for it, or a reason why
// it needs none.
func TestEveryVerbIsDrawn(t *testing.T) {
	const file = "runtime/sim/testdata/verbs.txt"
	text, err := os.ReadFile("../../" + file)
	if err != nil {
		t.Fatal(err)
	}
	listed := map[string]string{}
	for line := range strings.Lines(string(text)) {
		if verbs, causes, ok := strings.Cut(line, ": "); ok && !strings.HasPrefix(line, "#") {
			for verb := range strings.SplitSeq(verbs, ", ") {
				listed[verb] = causes
			}
		}
	}
	var visit func(group string, commands []*cli.Command)
	visit = func(group string, commands []*cli.Command) {
		for _, c := range commands {
			i := slices.IndexFunc(c.Names(), func(name string) bool { return listed[group+name] != "" })
			if i < 0 && len(c.Subcommands) == 0 {
				t.Errorf("%s lacks the verb %s", file, group+c.Name)
			}
			verb := group + c.Names()[max(i, 0)]
			if !strings.HasPrefix(listed[verb], "irrelevant; ") {
				visit(verb+" ", c.Subcommands)
			}
			delete(listed, verb)
		}
	}
	visit("", newApp(&ctl.Program{}).Commands)
	for verb := range listed {
		t.Errorf("%s lists %s, which is no verb", file, verb)
	}
}
