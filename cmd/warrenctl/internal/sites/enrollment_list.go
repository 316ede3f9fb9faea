package sites

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/relaylogin"
	"warren.io/warren/runtime/addons/sites/fleet"
	"warren.io/warren/runtime/addons/sites/relay"
)

// approveList checks the whole list before it approves anything. Sites are installed side by side, and the boxes of
// one site in turn.
func (o *office) approveList(c *cli.Context, base candidate) error {
	file := c.String("list")
	if base.node != "" || slices.Contains(ctl.FileNames(c), ctl.Stdio) {
		return ctl.Usagef("--list cannot be used with --node-name, or with -f -")
	}
	list, err := o.readList(file, base)
	if err != nil {
		return err
	}
	if !slices.Contains(list.columns, "serial") {
		return ctl.WithHint(fmt.Errorf("%s has no column serial", file), enrollmentHelp)
	}
	if err := o.prepareRows(c, list.rows); err != nil {
		return err
	}
	if err := o.checkAdmin(c.Context); err != nil {
		return err
	}
	at, err := o.readWaitingRoom(c)
	if err != nil {
		return err
	}
	plan, err := at.match(file, list.rows)
	if err != nil {
		return ctl.WithHint(err, enrollmentHelp)
	}
	err = o.approveRows(c, plan, at.boxes)
	for _, note := range plan.notes {
		o.Note("%s", note)
	}
	return errors.Join(err, errors.Join(plan.mistakes...))
}

// prepareRows leaves out the lines without a box, whose values may be missing, too, and those that are refused.
func (o *office) prepareRows(c *cli.Context, rows []row) error {
	shown := map[string]bool{} // most warnings about the files are the same for each row
	for i, x := range rows {
		if x.box == "" || x.refusal != nil {
			continue
		}
		once := &ctl.LineWriter{Emit: func(lines []string) error {
			for _, line := range lines {
				if !shown[line] {
					o.Note("%s (first for site %s)", line, x.site)
				}
				shown[line] = true
			}
			return nil
		}}
		reader := *o
		reader.Program = &ctl.Program{Context: c.Context, Out: io.Discard, Err: once, Now: o.Now, Getenv: o.Getenv}
		if err := reader.prepare(c, &rows[i].candidate); err != nil {
			x.listLine().Explain(err)
			return fmt.Errorf("%s:%d: site %s: %s", c.String("list"), x.line, x.site, err.Error()) // Problems would drop the place
		}
	}
	return nil
}

// waitingRoom is what the relay knows of the lines of a list.
type waitingRoom struct {
	boxes []relay.Box
	// exists is true for the sites that are installed.
	exists map[string]bool
	// usedUp says why a line has been used, or returns "".
	usedUp func(box, site string) string
}

func (o *office) readWaitingRoom(c *cli.Context) (w waitingRoom, err error) {
	if w.boxes, err = o.relay.Boxes(c.Context); err != nil {
		return w, err
	}
	sites, err := o.relay.Sites(c.Context)
	if err != nil {
		return w, err
	}
	w.exists = map[string]bool{}
	for _, s := range sites {
		w.exists[s.Name] = fleet.StatusOf(s).State != fleet.Pending
	}
	history, err := o.relay.Installations(c.Context)
	history.AddLost(o.fetchRemovals(c.Context), w.exists)
	w.usedUp = history.UsedUp
	return w, err
}

// approvals is what becomes of the lines of a list.
type approvals struct {
	sites []string // in the order of the list
	due   map[string][]row
	notes []string
	// mistakes keep only their own lines from being approved.
	mistakes []error
}

// match decides which lines are approved now.
func (w waitingRoom) match(file string, rows []row) (a approvals, _ error) {
	if err := w.checkRepeated(rows); err != nil {
		return a, fmt.Errorf("%s:%w", file, err)
	}
	a.due = map[string][]row{}
	note := func(format string, args ...any) { a.notes = append(a.notes, fmt.Sprintf(format, args...)) }
	strays := slices.DeleteFunc(slices.Clone(w.boxes), func(b relay.Box) bool {
		return b.State != relay.BoxWaiting || slices.ContainsFunc(rows, func(x row) bool { return b.IsNamed(x.box) })
	})
	var absent, boxless []string
	rows = slices.Clone(rows)
	slices.SortStableFunc(rows, func(a, b row) int { return cmp.Compare(min(len(a.role), 1), min(len(b.role), 1)) })
	for _, x := range rows {
		box, err := findBox(w.boxes, x.box)
		isAbsent, usedUp := errors.Is(err, errNoBox), w.usedUp(x.box, x.site)
		isUnderWay := err == nil && box.State != relay.BoxWaiting && box.Site == x.site
		switch {
		case isUnderWay && box.State == relay.BoxDone:
		case isAbsent && x.role == "" && w.exists[x.site]: // the relay does not list the boxes that are installed
		case x.box == "":
			boxless = append(boxless, x.site)
		case usedUp != "" && !isUnderWay:
			isReused := slices.ContainsFunc(rows, func(r row) bool { return r.hasBoxOf(x) && w.usedUp(r.box, r.site) == "" })
			if !isAbsent && box.State != relay.BoxDone && !isReused {
				note("%s:%d: not approved, since the line is used up: %s; if you trust the box that waits now, have its "+
					"code read from its screen: warrenctl site approve CODE %s ...", file, x.line, usedUp, x.site)
			}
		case isAbsent:
			absent = append(absent, x.box)
			a.explainAbsent(file, x, strays)
		case x.refusal != nil:
			a.mistakes = append(a.mistakes, fmt.Errorf("%s: site %s is not approved: %w", file, x.site, x.refusal))
		case x.role != "" && !w.exists[x.site] && len(a.due[x.site]) == 0:
			note("box %s waits for the first box of site %s", x.box, x.site)
		default:
			if box.State == relay.BoxWaiting && box.IsNamedByShortCode(x.box) {
				note("warning: %s:%d: %s", file, x.line, shortCodeWarning)
			}
			if len(a.due[x.site]) == 0 {
				a.sites = append(a.sites, x.site)
			}
			a.due[x.site] = append(a.due[x.site], x)
		}
	}
	if len(absent) > 0 {
		note("not waiting at the relay, so not approved now: %s", strings.Join(absent, ", "))
	}
	if len(boxless) > 0 {
		note("no serial number yet, so not approved now: %s", strings.Join(boxless, ", "))
	}
	if len(strays) > 0 {
		note("waiting, but in no line: %s", ctl.CommaList(strays, describeBox))
	}
	return a, nil
}

func (x row) hasBoxOf(other row) bool { return strings.EqualFold(x.box, other.box) }

// checkRepeated allows a box in only one line that is not used up.
func (w waitingRoom) checkRepeated(rows []row) error {
	open := slices.DeleteFunc(slices.Clone(rows), func(x row) bool {
		return x.box == "" || scientific.MatchString(x.box) || w.usedUp(x.box, x.site) != ""
	})
	for i, x := range open {
		if first := slices.IndexFunc(open[:i], x.hasBoxOf); first >= 0 {
			return fmt.Errorf("%d: %s is in line %d, too", x.line, x.box, open[first].line)
		}
	}
	return nil
}

// explainAbsent finds the serial numbers that a spreadsheet has rewritten. A guess is never approved.
func (a *approvals) explainAbsent(file string, x row, strays []relay.Box) {
	meant := slices.DeleteFunc(slices.Clone(strays), func(b relay.Box) bool { return !isRewritten(b.Serial, x.box) })
	problem := fmt.Sprintf("%s:%d: a spreadsheet seems to have rewritten the serial number %s", file, x.line, x.box)
	if len(meant) > 0 {
		boxes := strings.Join(ctl.Collect(meant, describeBox), " or ")
		a.mistakes = append(a.mistakes, fmt.Errorf("%s, which may mean the waiting box %s; %s", problem, boxes, formatAsText))
	} else if scientific.MatchString(x.box) {
		a.notes = append(a.notes, fmt.Sprintf("warning: %s; %s", problem, formatAsText))
	}
}

func describeBox(b relay.Box) string {
	return fmt.Sprintf("%s (%s)", b.Code, cmp.Or(b.Serial, strings.Join(b.MACs, " ")))
}

func (o *office) approveRows(c *cli.Context, a approvals, boxes []relay.Box) error {
	if len(a.sites) == 0 {
		o.Note("no box of the list is waiting for its approval; changed lines do not change installed sites: %s",
			eachWithList(c, allSites))
	}
	r := round{sites: a.sites, parallel: defaultParallel}
	return r.run(o.Program, c, func(p *ctl.Program, flags ctl.ClientFlags) int {
		p.GuardOutput()
		own := *o
		own.Program = p
		for _, x := range a.due[strings.TrimPrefix(flags.Context, relaylogin.Prefix)] {
			box, err := findBox(boxes, x.box)
			if err == nil {
				err = own.install(c, x.candidate, box)
			}
			if err != nil {
				return p.Finish(c.Context, err)
			}
		}
		return p.Finish(c.Context, nil)
	})
}

func eachWithList(c *cli.Context, sites string) string {
	return fmt.Sprintf("warrenctl site each %s --list %s -- apply -f FILE", sites, c.String("list"))
}

// applyAgain returns the command that applies the files of an approval once more, with their values.
func applyAgain(c *cli.Context, site string) string {
	if c.IsSet("list") {
		return eachWithList(c, site)
	}
	return fmt.Sprintf("warrenctl --context %s apply -f FILE --env-file VALUES, with SITE=%[1]s and the other variables in VALUES", site)
}
