package warrenctl

import (
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/urfave/cli/v2"

	"warren.io/warren/cmd/warrenctl/internal/ctl"
)

func TestEveryWriteIsTriedWithoutMajority(t *testing.T) {
	const table = "../../e2e/cluster/testdata/majority.txt"
	text, err := os.ReadFile(table)
	if err != nil {
		t.Fatal(err)
	}
	app := newApp(&ctl.Program{})
	var tried, excepted []string
	for line := range strings.Lines(string(text)) {
		words := strings.Fields(line)
		if exception, ok := strings.CutPrefix(line, "except "); ok {
			verb, _, _ := strings.Cut(exception, ":")
			excepted = append(excepted, verb)
		} else if len(words) > 0 && words[0] != "#" {
			l, err := parseArgs(app, words)
			if err != nil {
				t.Fatalf("%s: %v", strings.TrimSpace(line), err)
			}
			tried = append(tried, l.path())
		}
	}
	var verbs []string
	for _, c := range app.Commands {
		verbs = append(verbs, c.Name)
		subcommands := c.Subcommands
		if len(subcommands) == 0 {
			subcommands = []*cli.Command{nil}
		}
		for _, sub := range subcommands {
			l := commandLine{command: c, subcommand: sub}
			verbs = append(verbs, l.path())
			isExcepted := slices.Contains(excepted, c.Name) || slices.Contains(excepted, l.path())
			if l.needsMajority() && !isExcepted && !slices.Contains(tried, l.path()) {
				t.Errorf("%s: add it to %s, or to readsStale if it does not write", l.path(), table)
			}
		}
	}
	for _, verb := range slices.Concat(readsStale, excepted) {
		if !slices.Contains(verbs, verb) {
			t.Errorf("there is no verb %q", verb)
		}
	}
}
