package sites

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/urfave/cli/v2"

	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/ctltest"
	"warren.io/warren/runtime/addons/sites/fleet"
)

// shops stands in for the verb at twenty sites.
type shops struct {
	// failsAt and previewFailsAt begin the names of the sites at which the verb fails.
	failsAt, previewFailsAt string
	effect                  ctl.Effect
	town                    string // of s07
	answer                  string // on a terminal, unless it is empty

	mu    sync.Mutex
	tried []string // for real
}

func (s *shops) execute(p *ctl.Program, ctx context.Context, args []string) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	p.GuardOutput()
	site, failsAt := p.Listed.Values["SITE"], s.previewFailsAt
	p.Listed.Effect = s.effect
	if !p.IsPreview() {
		s.tried, failsAt = append(s.tried, site), s.failsAt
	}
	p.Printf("%s %s %t\n", args[2:], p.Getenv("LOGIN"), p.Getenv("LOGIN") == "user-"+site)
	if failsAt != "" && strings.HasPrefix(site, failsAt) {
		return p.Finish(ctx, errors.New("refused"))
	}
	return p.Finish(ctx, nil)
}

// run returns the output of site each --list, and last its error.
func (s *shops) run(t *testing.T, args string) string {
	t.Helper()
	text, sites := "site,KEY,USER,TOWN\n", []fleet.Status{}
	for i := range 20 {
		name := fmt.Sprintf("s%02d", i)
		text += fmt.Sprintf("%s,sesame-%[1]s,user-%[1]s,%s\n", name, cmp.Or(ctl.When(i != 7, "Oslo"), s.town))
		sites = append(sites, fleet.Status{Name: name, State: fleet.Connected})
	}
	var out ctltest.Text
	p := &ctl.Program{In: strings.NewReader(s.answer), Out: &out, Err: &out, Interactive: s.answer != ""}
	p.Getenv = func(string) string { return "" }
	command := eachCommand(p, nil)
	command.Action = func(c *cli.Context) error { return runWithList(p, c, s.execute, mustParse(t, text), sites) }
	app := &cli.App{Commands: []*cli.Command{command}, ExitErrHandler: func(*cli.Context, error) {}}
	err := app.RunContext(t.Context(), strings.Fields("site each --list x "+args))
	return fmt.Sprintf("%serror: %v", &out, err)
}

func TestEachWithList(t *testing.T) {
	for name, x := range map[string]struct {
		shops *shops
		args  string
		tried int
		want  string
	}{
		"values":              {&shops{}, "--yes --env LOGIN=USER all v ${SITE} ${KEY} $${A} ${B:-b}", 20, `^s03 \| \[v s03 \*\*\* \$\{A\} b\] \*\*\* true$`},
		"a dry run":           {&shops{}, "--dry-run --yes all v", 0, `change 20 sites \(dry run\)\nerror: <nil>`},
		"no terminal":         {&shops{}, "all v", 0, `error: not confirmed`},
		"declined":            {&shops{answer: "no\n"}, "all v", 0, `error: not confirmed`},
		"confirmed":           {&shops{answer: "yes\n"}, "all v", 20, `^This would change 20 sites.\nType yes(?s:.*)error: <nil>`},
		"nothing to confirm":  {&shops{effect: ctl.NoChange}, "all v", 20, `error: <nil>`},
		"a mistake":           {&shops{failsAt: "s"}, "--yes all v", 3, `done at 0 of 20 sites\nfailed: s00,s01,s02\nnot begun: s03,.*,s19$`},
		"fail fast":           {&shops{failsAt: "s"}, "--yes --fail-fast all v", 1, `^failed: s00$`},
		"more failures":       {&shops{failsAt: "s0"}, "--yes --max-failures 11 all v", 20, `done at 10 of 20 sites\nfailed: s00,.*,s09\z`},
		"refused in advance":  {&shops{previewFailsAt: "s1"}, "--yes all v", 0, `nothing was changed\nerror: done at 0 of`},
		"an empty cell":       {&shops{}, "--yes all v ${TOWN}", 19, `s07 \| warrenctl: TOWN is empty in line 9 (?s:.*)19 of 20 sites\nfailed: s07\z`},
		"a formula's error":   {&shops{town: "#N/A"}, "--yes all v ${TOWN:-}", 19, `s07 \| warrenctl: TOWN has a .* line 9 (?s:.*)failed: s07\z`},
		"an empty variable":   {&shops{}, "--yes --env A=TOWN all v", 19, `^failed: s07\z`},
		"an unknown column":   {&shops{}, "--yes all v ${CITY}", 0, `\Aerror: the list has no column for \$\{CITY\}`},
		"a value in the flag": {&shops{}, "--yes --env A=sesame all v", 0, `\Aerror: --env: write NAME=COLUMN`},
		"it only reads":       {&shops{effect: ctl.OnlyReads, previewFailsAt: "s0"}, "all v", 0, `done at 10 of 20 sites\nfailed: .*s09\z`},
	} {
		t.Run(name, func(t *testing.T) {
			got := x.shops.run(t, x.args)
			wantAll(t, got, x.want)
			tried := slices.Compact(slices.Sorted(slices.Values(x.shops.tried)))
			if len(tried) != x.tried || len(x.shops.tried) != x.tried || strings.Contains(got, "sesame") {
				t.Errorf("ran at %s, want %d sites and no secret:\n%s", x.shops.tried, x.tried, got)
			}
		})
	}
}

func TestMaskOf(t *testing.T) {
	values := map[string]string{"KEY": "sesame", "OLD_KEY": `sesame"2`, "CA_KEY": "first\nsecond", "WAVE": "pilot"}
	got := maskOf(values, nil).Replace(fmt.Sprintf("%s %[1]q second pilot", values["OLD_KEY"]))
	if want := `*** "***" *** pilot`; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
