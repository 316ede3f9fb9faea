package sites

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/printer"
	"warren.io/warren/runtime/addons/sites/fleet"
	"warren.io/warren/runtime/addons/sites/relay"
)

const (
	relayHelp = "warrenctl help relay"
	redials   = "a refused site dials again within 15 minutes"
)

func adoptCommand(p *ctl.Program) *cli.Command {
	timeout := ctl.TimeoutFlag(ctl.InTotal).(*cli.DurationFlag)
	timeout.Value = 16 * time.Minute // see redials
	return &cli.Command{
		Name: "adopt", Usage: "take back the sites that a restored relay refuses", ArgsUsage: "SITE...|all",
		Description: "site list shows them. Write SITE@ID if several clusters claim a site. See " + relayHelp,
		Flags: []cli.Flag{
			&cli.BoolFlag{Name: "yes", Usage: "do not ask about the sites that you name"},
			&cli.BoolFlag{Name: "force", Usage: "adopt a named site that was removed, or whose name another cluster has"},
			timeout,
		},
		Action: action(p, (*office).adopt),
	}
}

// claimants returns the clusters that the relay refuses, and the removals that it has lost.
func (o *office) claimants(ctx context.Context, sites []relay.Site) ([]fleet.Claimant, []relay.Removal, error) {
	list, err := o.relay.Claims(ctx)
	if err != nil {
		return nil, nil, err
	}
	lost := o.keepRemovals(list.Removals)
	list.Removals = slices.Concat(list.Removals, lost)
	lastIssued := func(site string) time.Time { return o.login.SiteNotes(site).Issued }
	return o.login.Secret.Claimants(fleet.Evidence{ClaimList: list, Sites: sites, LastIssued: lastIssued}), lost, nil
}

// printClaimants has a table of its own for successors, since they are connected.
func (o *office) printClaimants(to io.Writer, all []fleet.Claimant) {
	refused := printer.Table{{"REFUSED", "FROM", "TOKEN", "LAST ATTEMPT", "MESSAGE"}}
	linked := printer.Table{{"UNRECORDED SUCCESSOR", "FROM", "TOKEN", "MESSAGE"}}
	for _, x := range all {
		issued := ctl.When(!x.Issued.IsZero(), ctl.Ago(x.Issued, o.Now()))
		if x.Linked {
			linked = append(linked, []string{x.Name, x.From, issued, x.Message})
		} else {
			refused = append(refused, []string{x.Name, x.From, issued, ctl.Ago(x.LastAttempt, o.Now()), x.Message})
		}
	}
	if len(refused) > 1 {
		refused.Print(to)
	}
	if len(linked) > 1 {
		fmt.Fprint(to, ctl.When(len(refused) > 1, "\n"))
		linked.Print(to)
	}
}

// adviceOn returns what it takes to adopt a cluster that all leaves out.
func adviceOn(x fleet.Claimant) string {
	if !x.IsProven() {
		return "wait until " + ctl.Sanitize(x.Name) + " has proven its name, and unlock its managers if they are locked"
	}
	return "if you recognize it, run: warrenctl site adopt " + ctl.Sanitize(x.Name) + ctl.When(!x.IsUndisputed(), " --force")
}

func (o *office) warnOfClaimants(all []fleet.Claimant) {
	if slices.ContainsFunc(all, func(x fleet.Claimant) bool { return !x.Linked }) {
		o.Note("warning: the relay refuses clusters that claim to be sites; if it was restored from a copy, " +
			"run: warrenctl site adopt all")
	}
	for _, x := range all {
		if x.Linked {
			o.Note("warning: the relay has no record of the successor at site %s; %s", ctl.Sanitize(x.Site), adviceOn(x))
		}
	}
}

func (o *office) adopt(c *cli.Context) error {
	names := c.Args().Slice()
	isAll := slices.Contains(names, allSites)
	switch {
	case len(names) == 0, isAll && len(names) > 1:
		return usageError(c)
	case isAll && c.Bool("force"):
		return ctl.Usagef("--force is only for sites that you name")
	}
	if err := o.checkAdmin(c.Context); err != nil {
		return err
	}
	sites, err := o.relay.Sites(c.Context)
	if err != nil {
		return err
	}
	all, lost, err := o.claimants(c.Context, sites)
	if err != nil {
		return err
	}
	var chosen []fleet.Claimant
	var undecided error
	if isAll {
		chosen, undecided = o.chooseLost(all)
	} else if chosen, err = o.chooseNamed(all, sites, names, c.Bool("force")); err != nil {
		return err
	}
	if err := o.confirmAdoption(c.Context, chosen, isAll, c.Bool("yes")); err != nil {
		return err
	}
	if err := o.repeatRemovals(c.Context, lost); err != nil {
		return err
	}
	for _, x := range chosen {
		if err := o.adoptOne(c, x); err != nil {
			return err
		}
	}
	// An earlier run may have been interrupted before its sites connected.
	for _, s := range sites {
		if !s.Adopted.IsZero() && s.LastContact.IsZero() && (isAll || slices.Contains(names, s.Name)) {
			chosen = append(chosen, fleet.Claimant{Site: s.Name})
		}
	}
	if err := o.awaitAdopted(c, ctl.Collect(chosen, func(x fleet.Claimant) string { return x.Site })); err != nil {
		return err
	}
	return undecided
}

// confirmAdoption has a person vouch for each cluster, by its name or at the question. Nothing else tells a lost site
// from a stolen one whose removal only a colleague knows of.
func (o *office) confirmAdoption(ctx context.Context, chosen []fleet.Claimant, isAll, yes bool) error {
	if len(chosen) == 0 || yes && !isAll {
		return nil
	}
	o.printClaimants(o.Err, chosen)
	o.Note("Check that none of these was stolen, or removed by a colleague, since the relay's copy was made.")
	if !yes && o.Confirm(ctx) {
		return nil
	}
	hint := "the same command with --yes"
	if isAll {
		names := ctl.Collect(chosen, func(x fleet.Claimant) string { return ctl.Sanitize(x.Name) })
		hint = "naming those that you have checked: warrenctl site adopt " + strings.Join(names, " ") + " --yes"
	}
	return ctl.WithHint(errors.New("not confirmed; nothing was changed"), "%s", hint)
}

// chooseLost returns what all stands for. Its error names the sites that need a decision.
func (o *office) chooseLost(all []fleet.Claimant) (chosen []fleet.Claimant, _ error) {
	chosen = slices.DeleteFunc(slices.Clone(all), func(x fleet.Claimant) bool { return x.Standing != fleet.Lost })
	var undecided []string
	for _, x := range all {
		if x.Standing == fleet.Lost {
			continue
		}
		o.Note("leaving out %s from %s: %s", ctl.Sanitize(x.Name), ctl.Sanitize(x.From), x.Message)
		isSettled := slices.ContainsFunc(chosen, func(other fleet.Claimant) bool { return other.Site == x.Site })
		if !isSettled && !x.StaysOut() {
			undecided = append(undecided, ctl.Sanitize(x.Name))
			o.Note("  %s", adviceOn(x))
		}
	}
	if len(undecided) > 0 {
		return chosen, ctl.WithHint(fmt.Errorf("not adopted: %s", strings.Join(undecided, ", ")),
			"the advice above for each one; see "+relayHelp)
	}
	if len(chosen) == 0 {
		o.Note("no site waits to be adopted; %s", redials)
	}
	return chosen, nil
}

// chooseNamed never guesses between clusters, and fails unless it can take all names.
func (o *office) chooseNamed(
	all []fleet.Claimant, sites []relay.Site, names []string, force bool,
) (chosen []fleet.Claimant, _ error) {
	for _, name := range names {
		named := slices.DeleteFunc(slices.Clone(all), func(x fleet.Claimant) bool { return x.Site != name && x.Name != name })
		for _, isBetter := range []func(fleet.Claimant) bool{fleet.Claimant.IsProven, fleet.Claimant.IsUndisputed} {
			if slices.ContainsFunc(named, isBetter) {
				named = slices.DeleteFunc(named, func(x fleet.Claimant) bool { return !isBetter(x) })
			}
		}
		site, _, _ := strings.Cut(name, "@")
		isAdopted := slices.ContainsFunc(sites, func(s relay.Site) bool { return s.Name == site && !s.Adopted.IsZero() })
		switch {
		case isAdopted && (len(named) == 0 || name == site && named[0].StaysOut()):
			o.Note("site %s was adopted already", site)
		case len(named) == 0:
			return nil, ctl.WithHint(fmt.Errorf("no cluster that the relay refuses has dialed as %s", name), "again later; "+redials)
		case !named[0].IsProven():
			return nil, fmt.Errorf("cannot adopt %s: %s", name, named[0].Message)
		case len(named) > 1, isAdopted && name == site: // a repeated command must not take the rival of the first
			o.printClaimants(o.Err, named)
			return nil, ctl.WithHint(fmt.Errorf("several clusters claim to be %s", name), "the same command with one of these names")
		case !named[0].IsUndisputed() && !force:
			return nil, ctl.WithHint(fmt.Errorf("not adopting %s from %s: %s", name, ctl.Sanitize(named[0].From), named[0].Message),
				"--force, if you are sure that this is the shop's own box")
		case slices.ContainsFunc(chosen, func(x fleet.Claimant) bool { return x.Site == site }):
			return nil, ctl.Usagef("site %s is named twice", site)
		default:
			chosen = append(chosen, named[0])
		}
	}
	return chosen, nil
}

func (o *office) adoptOne(c *cli.Context, x fleet.Claimant) error {
	request := relay.AdoptRequest{Claim: x.Claim, Force: c.Bool("force")}
	if notes := o.login.SiteNotes(x.Site); !notes.Changed.Before(x.Issued) { // older ones are of a former site
		request.Labels = o.login.Secret.Label(x.Site, notes.Labels)
	}
	if err := o.relay.Adopt(c.Context, x.Site, request); err != nil {
		return err
	}
	site, err := o.relay.Site(c.Context, x.Site)
	if err != nil {
		return err
	}
	labels := strings.Join(fleet.StatusOf(site).LabelList(), ",")
	o.Printf("site/%s adopted%s\n", x.Site, ctl.When(labels != "", ", with the labels "+ctl.Sanitize(labels)))
	if labels == "" {
		o.Note("warning: site %s has no labels; if it had some, run: warrenctl label site/%[1]s KEY=VALUE...", x.Site)
	}
	return nil
}

// awaitAdopted polls, since a relay has no watch of its sites.
func (o *office) awaitAdopted(c *cli.Context, names []string) error {
	ctx, cancel := context.WithTimeout(c.Context, c.Duration("timeout"))
	defer cancel()
	for isFirst := true; len(names) > 0; isFirst = false {
		sites, err := o.relay.Sites(c.Context)
		if err != nil && relay.ReasonOf(err) != relay.Unreachable {
			return err
		}
		for _, s := range sites {
			if slices.Contains(names, s.Name) && len(s.Links) > 0 {
				o.Printf("site/%s is connected\n", s.Name)
				names = slices.DeleteFunc(names, func(name string) bool { return name == s.Name })
			}
		}
		if len(names) == 0 {
			break
		}
		if isFirst {
			o.Note("waiting for %s; %s, also if you interrupt this", strings.Join(names, ", "), redials)
		}
		switch err := ctl.Sleep(ctx, time.Second); {
		case c.Err() != nil:
			return c.Err()
		case err != nil:
			err = fmt.Errorf("adopted, but not connected after %s: %s", c.Duration("timeout"), strings.Join(names, ", "))
			return &ctl.ExitError{Err: err, Code: ctl.CodeTimeout, Hint: "warrenctl site list; " + redials}
		}
	}
	return nil
}
