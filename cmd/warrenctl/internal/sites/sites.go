// Package sites has the verb site, for clusters that are reached through a relay. hack/design/sites.md has the design.
package sites

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/printer"
	"warren.io/warren/cmd/warrenctl/internal/relaylogin"
	"warren.io/warren/runtime/addons/sites/fleet"
	"warren.io/warren/runtime/addons/sites/relay"
)

// Command returns the verb site. It runs other verbs with execute.
func Command(p *ctl.Program, execute ctl.Execute) *cli.Command {
	return &cli.Command{
		Name: "site", Usage: "add, list and reach clusters behind a relay",
		ArgsUsage: "login|add|connect|list|rm|token|tokens|approve|replace|cancel|retire|adopt|each|forward|reboots|invite|grant|revoke|users ...",
		Subcommands: []*cli.Command{
			loginCommand(p),
			{
				Name: "add", Usage: "print the token for a new site", ArgsUsage: "NAME", Action: action(p, (*office).add),
				Flags: []cli.Flag{&cli.BoolFlag{Name: "replace", Usage: "give the name of a site to a new cluster"}},
			},
			connectCommand(p),
			{
				Name: "list", Aliases: []string{"ls"}, Usage: "list the sites with their commit and verdict, and the waiting boxes",
				ArgsUsage: "[SITES]", Description: selectionHelp, Flags: outputFlags(), Action: action(p, (*office).list),
			},
			{
				Name: "rm", Aliases: []string{"remove"}, Usage: "revoke sites; they keep running with their secrets, unless you retire them",
				ArgsUsage: "NAME...", Action: action(p, (*office).remove),
				Flags: []cli.Flag{&cli.BoolFlag{Name: "yes", Usage: "do not ask"}},
			},
			adoptCommand(p), tokenCommand(p), tokensCommand(p), approveCommand(p), replaceCommand(p), cancelCommand(p),
			retireCommand(p, execute), eachCommand(p, execute), forwardCommand(p), rebootsCommand(p),
			inviteCommand(p), grantCommand(p), revokeCommand(p), usersCommand(p),
		},
	}
}

// office is a program whose user has logged in to a relay.
type office struct {
	*ctl.Program
	login  *relaylogin.Login
	relay  *relay.Client
	config string // the flag
}

func action(p *ctl.Program, run func(*office, *cli.Context) error) cli.ActionFunc {
	return func(c *cli.Context) error {
		if form := c.String("output"); !slices.Contains([]string{"", "json", "yaml"}, form) {
			return ctl.Usagef("--output %q: use json or yaml", form)
		}
		flags := p.ReadClientFlags(c)
		login, relay, err := p.Relay(flags)
		if err != nil {
			return err
		}
		return run(&office{Program: p, login: login, relay: relay, config: flags.Config}, c)
	}
}

func outputFlags() []cli.Flag {
	return []cli.Flag{&cli.StringFlag{Name: "output", Aliases: []string{"o"}, Usage: "json or yaml"}}
}

func usageError(c *cli.Context) error {
	return ctl.WithHint(ctl.Usagef("site %s takes %s", c.Command.Name, c.Command.ArgsUsage), "warrenctl help sites")
}

// readToken returns the token in the only argument, or on stdin for a dash.
func readToken(
	p *ctl.Program, c *cli.Context, parse func(string) (relay.Token, error),
) (relay.Token, error) {
	if c.NArg() != 1 {
		return relay.Token{}, usageError(c)
	}
	text := c.Args().First()
	if text == ctl.Stdio {
		data, err := io.ReadAll(io.LimitReader(p.In, 1<<20))
		if err != nil {
			return relay.Token{}, fmt.Errorf("read the token: %w", err)
		}
		text = string(data)
	}
	token, err := parse(text)
	if err != nil {
		return token, ctl.Usagef("%v", err)
	}
	return token, nil
}

func checkSiteName(name string) error {
	if name == allSites {
		return ctl.Usagef("%q stands for all sites, and cannot be the name of one", name)
	}
	if why := meta.CheckName(name); why != "" {
		return ctl.Usagef("the name of a site %s", why)
	}
	return nil
}

func (o *office) add(c *cli.Context) error {
	if c.NArg() != 1 {
		return usageError(c)
	}
	name := c.Args().First()
	if err := checkSiteName(name); err != nil {
		return err
	}
	members, err := o.members(c.Context)
	if err != nil {
		return err
	}
	token, err := o.relay.AddSite(c.Context, name, c.Bool("replace"))
	if relay.ReasonOf(err) == relay.Exists {
		return ctl.WithHint(err, "another name; or --replace, if the site is installed again")
	}
	if err != nil {
		return err
	}
	token.Login = o.login.Secret.Enroll(name, members).Encode()
	o.Printf("%s\n", token.Encode())
	o.Note("Give this token to the first manager of %s: warren run --relay-token TOKEN", name)
	o.Note("For a running cluster: warrenctl site connect TOKEN")
	o.Note("It creates these users there: %s", ctl.CommaList(members, func(m fleet.Member) string {
		return fmt.Sprintf("%s (%s)", m.Name, m.Role)
	}))
	if c.Bool("replace") && len(members) > 1 {
		o.Note("A cluster that is %s already keeps its users as they are, except for you", name)
	}
	// The login stays: the token may never be used, or be for the same cluster, and locked managers issue no other.
	if _, err := o.login.Credentials(name); err == nil {
		o.Note("Once another cluster has used it: warrenctl config delete-context %s%s", relaylogin.Prefix, name)
	}
	return nil
}

// members returns the first users of a new site: the caller as an admin, and those with a role at all sites.
func (o *office) members(ctx context.Context) ([]fleet.Member, error) {
	users, err := o.relay.Users(ctx)
	self := o.login.Self()
	members := []fleet.Member{{Name: self.Name, Role: v1.RoleAdmin, Key: self.Key}}
	for _, u := range users {
		if role := o.login.Secret.Granted(u); role != "" && u.Name != self.Name {
			members = append(members, fleet.Member{Name: u.Name, Role: role, Key: u.Key})
		}
	}
	return members, err
}

func (o *office) list(c *cli.Context) error {
	all, err := o.relay.Sites(c.Context)
	if err != nil {
		return err
	}
	defer o.warnOfRevocations(all)
	defer o.warnOfMove(c.Context)
	refused, err := o.refusedSites(c.Context, all)
	if err != nil {
		return err
	}
	defer o.warnOfClaimants(refused) // also with a selection, which they might match
	if c.Args().Present() && c.Args().First() != allSites {
		refused = nil
	}
	defer o.warnOfStoppedReboots(all)
	sites, err := selectFrom(all, cmp.Or(strings.Join(c.Args().Slice(), ","), allSites), o.login.Secret)
	if err != nil {
		return err
	}
	defer o.warnOfReturnedBoxes(sites)
	boxes, err := o.unfinishedBoxes(c, sites)
	if err != nil {
		return err
	}
	if form := c.String("output"); form != "" {
		return printer.Document(o.Program, form, siteList{Boxes: boxes, Items: sites, Refused: refused})
	}
	if len(sites) == 0 {
		o.Note("no sites")
	} else {
		o.printSites(sites)
	}
	if len(boxes) > 0 {
		o.Printf("%s", ctl.When(len(sites) > 0, "\n"))
		o.printBoxes(boxes)
	}
	if len(refused) > 0 {
		o.Printf("%s", ctl.When(len(sites)+len(boxes) > 0, "\n"))
		o.printClaimants(o.Out, refused)
	}
	return nil
}

// siteList is the result of site list.
type siteList struct {
	Boxes   []fleet.BoxStatus `json:"boxes,omitempty"`
	Items   []fleet.Status    `json:"items"`
	Refused []fleet.Claimant  `json:"refused,omitempty"`
}

func (o *office) printSites(sites []fleet.Status) {
	slices.SortStableFunc(sites, fleet.Status.CompareUrgency)
	rows := printer.Table{{"NAME", "STATE", "RELEASE", "COMMIT", "VERDICT", "SERVING", "LAST CONTACT", "LABELS", "CAUSE"}}
	for _, s := range sites {
		rows = append(rows, []string{
			s.Name, string(s.State), s.Release(), strings.Join(s.Commits, ", "), s.DescribeVerdict(), string(s.Serving),
			ctl.Ago(s.LastContact, o.Now()), strings.Join(s.LabelList(), ","), s.Cause,
		})
	}
	if slices.ContainsFunc(sites, func(s fleet.Status) bool { return s.DescribeReboots(o.Now()) != "" }) {
		rows[0] = append(rows[0], "WAITS FOR REBOOT") // last, since scripts count the columns
		for i, s := range sites {
			rows[i+1] = append(rows[i+1], s.DescribeReboots(o.Now()))
		}
	}
	rows.Print(o.Out)
}

func (o *office) remove(c *cli.Context) error {
	names := c.Args().Slice()
	if len(names) == 0 {
		return usageError(c)
	}
	if len(names) == 1 && strings.Contains(names[0], "@") {
		return o.dismissClaimant(c.Context, names[0])
	}
	if err := errors.Join(ctl.Collect(names, checkSiteName)...); err != nil {
		return err
	}
	for _, name := range names {
		o.warnOfRemoval(c.Context, name)
	}
	if !c.Bool("yes") {
		o.Note("Connecting %s again will need somebody on site, or warrenctl site adopt --force.", strings.Join(names, ", "))
		o.Note("The boxes keep their secrets and data, and go on running. To wipe them instead: warrenctl site retire %s", names[0])
		if !o.Confirm(c.Context) {
			return ctl.WithHint(errors.New("not confirmed; nothing was changed"), "the same command with --yes")
		}
	}
	defer o.fetchRemovals(c.Context)
	for _, name := range names {
		if err := o.relay.RemoveSite(c.Context, name); err != nil {
			return err
		}
		o.Printf("site/%s removed\n", name)
		if c.Bool("yes") {
			o.Note("Its boxes, if it has any, keep their secrets and go on running; see warrenctl help retire")
		}
		if err := o.login.ForgetRetirement(name); err != nil { // another cluster may get the name
			return err
		}
	}
	return nil
}
