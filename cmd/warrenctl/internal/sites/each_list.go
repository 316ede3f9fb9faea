package sites

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/urfave/cli/v2"

	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/relaylogin"
	"warren.io/warren/runtime/addons/sites/fleet"
	"warren.io/warren/runtime/addons/sites/relay"
)

const defaultMaxFailures = 3

// listFlags returns --list of site each, and the flags that need it.
func listFlags() []cli.Flag {
	return []cli.Flag{
		&cli.StringFlag{Name: "list", Usage: "replace ${KEY} in files and arguments with each site's values in this CSV `FILE`"},
		&cli.StringSliceFlag{Name: "env", Usage: "with --list: set an environment variable of the verb, as `NAME=COLUMN`; can be repeated"},
		&cli.BoolFlag{Name: "dry-run", Usage: "with --list: only show the effect"},
		&cli.BoolFlag{Name: "yes", Usage: "with --list: do not ask after showing the effect"},
		&cli.IntFlag{Name: "max-failures", Value: defaultMaxFailures, Usage: "with --list: begin no further site after `N` failures"},
	}
}

func checkListFlags(c *cli.Context) error {
	for _, f := range listFlags() {
		if name := f.Names()[0]; c.IsSet(name) && !c.IsSet("list") {
			return ctl.Usagef("--%s of site each needs --list; a flag of the verb goes after --", name)
		}
	}
	if c.Int("max-failures") < 1 {
		return ctl.Usagef("--max-failures must be 1 or more")
	}
	return nil
}

// outcome is what has become of a selected site, in the words of the summary.
type outcome string

const (
	finished  outcome = "done"
	failedAt  outcome = "failed"
	away      outcome = "not connected"
	notBegun  outcome = "not begun"
	notListed outcome = "not in the list"
)

// listRun runs a verb with the values of each site: first to show its effect, and then for real.
type listRun struct {
	p       *ctl.Program
	c       *cli.Context
	execute ctl.Execute
	verb    []string
	stdin   func() ([]byte, error)
	values  map[string]siteValues
	// wasSilent are the sites that were off at the start. Any other that goes silent may be the verb's doing.
	wasSilent map[string]bool

	mu       sync.Mutex
	outcomes map[string]outcome
	previews map[string]ctl.Effect
	failures int
	// code is the exit code on which the failures of a verb that only reads agree, as diff needs.
	code int
}

func (o *office) eachOfList(c *cli.Context, execute ctl.Execute, sites []fleet.Status) error {
	list, err := o.readList(c.String("list"), candidate{})
	if err != nil {
		return err
	}
	all, err := o.relay.Sites(c.Context)
	if err != nil {
		return err
	}
	var unknown []string
	for _, x := range list.rows {
		if x.role == "" && !slices.ContainsFunc(all, func(s relay.Site) bool { return s.Name == x.site }) {
			unknown = append(unknown, x.site)
		}
	}
	if len(unknown) > 0 {
		o.Note("in the list, but not a site: %s", strings.Join(unknown, ","))
	}
	return runWithList(o.Program, c, execute, list, sites)
}

func runWithList(p *ctl.Program, c *cli.Context, execute ctl.Execute, list fleetList, sites []fleet.Status) error {
	r := &listRun{
		p: p, c: c, execute: execute, verb: c.Args().Tail(), wasSilent: map[string]bool{},
		stdin:    sync.OnceValues(func() ([]byte, error) { return io.ReadAll(p.In) }),
		outcomes: map[string]outcome{}, previews: map[string]ctl.Effect{},
	}
	var err error
	if r.values, err = valuesOfSites(list, c.StringSlice("env"), r.verb); err != nil {
		return err
	}
	var listed []string
	for _, s := range sites {
		switch _, isListed := r.values[s.Name]; {
		case !isListed:
			r.outcomes[s.Name] = notListed
		case s.State == fleet.Pending: // its approval has the values from before
			r.outcomes[s.Name] = away
		default:
			r.outcomes[s.Name], r.wasSilent[s.Name] = notBegun, s.State == fleet.Silent
			listed = append(listed, s.Name)
		}
	}
	r.round(listed, true)
	changing, unchanged := r.sitesWith(ctl.Changes), r.sitesWith(ctl.NoChange)
	switch {
	case len(changing)+len(unchanged) == 0:
		return r.result("done")
	case r.isStopped() || c.Err() != nil:
		p.Note("stopped while showing the effect; nothing was changed")
		return r.result("done")
	case c.Bool("dry-run"):
		for _, site := range slices.Concat(changing, unchanged) {
			r.outcomes[site] = finished
		}
		p.Note("this would change %s (dry run)", ctl.Plural(len(changing), "site"))
		return r.result("checked")
	case len(changing) > 0 && !c.Bool("yes"):
		p.Note("This would change %s.%s", ctl.Plural(len(changing), "site"), r.summary(failedAt, away, notListed))
		if !p.Confirm(c.Context) {
			return ctl.WithHint(errors.New("not confirmed; nothing was changed"), "the same command with --yes before the --")
		}
	}
	// Sites without a change prove nothing, so they come last. They still run the verb, which may wait for something.
	r.round(slices.Concat(changing, unchanged), false)
	return r.result("done")
}

// sitesWith returns the sites whose preview has succeeded with some effect.
func (r *listRun) sitesWith(effect ctl.Effect) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(r.previews)), func(site string) bool { return r.previews[site] != effect })
}

func (r *listRun) isStopped() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.failures >= r.c.Int("max-failures") || r.failures > 0 && r.c.Bool("fail-fast")
}

func (r *listRun) round(sites []string, isPreview bool) {
	each := round{sites: sites, parallel: r.c.Int("parallel"), startsSmall: !isPreview, isStopped: r.isStopped}
	each.ownFiles = needsOwnFiles(r.c.Args().First(), len(r.outcomes))
	each.mask = func(site, line string) string { return r.values[site].mask.Replace(line) }
	each.visitAll(r.p, r.c, func(p *ctl.Program, flags ctl.ClientFlags) int {
		site := strings.TrimPrefix(flags.Context, relaylogin.Prefix)
		run := &ctl.ListedRun{Values: r.values[site].variables, Line: r.values[site].line, IsPreview: isPreview}
		p.In, p.Listed = &replay{source: r.stdin}, run
		code := r.visit(p, flags, r.values[site])
		r.record(site, run, code)
		return code
	})
}

func (r *listRun) visit(p *ctl.Program, flags ctl.ClientFlags, v siteValues) int {
	args, err := v.fill(r.verb)
	if err != nil {
		p.GuardOutput()
		return p.Finish(r.c.Context, err)
	}
	p.Getenv = v.getenv(r.p.Getenv)
	return r.execute(p, r.c.Context, atSite(flags, args))
}

func (r *listRun) record(site string, run *ctl.ListedRun, code int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	switch {
	case code == ctl.CodeOK && run.IsPreview && run.Effect != ctl.OnlyReads:
		r.previews[site] = run.Effect
	case code == ctl.CodeOK:
		r.outcomes[site] = finished
	case r.wasSilent[site] && relay.ReasonOf(run.Err) == relay.Silent:
		r.outcomes[site] = away
	case run.Effect == ctl.OnlyReads && (r.code == ctl.CodeOK || r.code == code):
		r.outcomes[site], r.code = failedAt, code
	case run.Effect == ctl.OnlyReads:
		r.outcomes[site], r.code = failedAt, ctl.CodeFailed
	default:
		r.outcomes[site], r.code = failedAt, ctl.CodeFailed
		r.failures++
	}
}

func (r *listRun) sitesAt(o outcome) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(r.outcomes)), func(site string) bool { return r.outcomes[site] != o })
}

// summary has a line for each of some outcomes that any site has.
func (r *listRun) summary(of ...outcome) string {
	var text strings.Builder
	for _, o := range of {
		if sites := r.sitesAt(o); len(sites) > 0 {
			_, _ = fmt.Fprintf(&text, "\n%s: %s", o, strings.Join(sites, ","))
		}
	}
	return text.String()
}

// result names the sites that are left to do.
func (r *listRun) result(did string) error {
	done := len(r.sitesAt(finished))
	if done == len(r.outcomes) {
		return nil
	}
	e := &ctl.ExitError{Code: ctl.CodeFailed, Hint: "the same command again, once these sites are mended or back"}
	e.Err = fmt.Errorf("%s at %d of %s%s", did, done, ctl.Plural(len(r.outcomes), "site"),
		r.summary(failedAt, away, notBegun, notListed))
	if done+len(r.sitesAt(failedAt)) == len(r.outcomes) {
		e.Code = r.code
	}
	if r.isStopped() {
		e.Hint += "; to go on in spite of failures, raise --max-failures or select other sites"
	}
	return e
}
