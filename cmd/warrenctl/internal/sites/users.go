package sites

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/urfave/cli/v2"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/printer"
	"warren.io/warren/cmd/warrenctl/internal/relaylogin"
	"warren.io/warren/cmd/warrenctl/internal/resource"
	"warren.io/warren/runtime/addons/sites/fleet"
	"warren.io/warren/runtime/addons/sites/relay"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/store"
)

func inviteCommand(p *ctl.Program) *cli.Command {
	return &cli.Command{
		Name: "invite", Usage: "print the token with which a colleague logs in to the relay", ArgsUsage: "USER",
		Flags: []cli.Flag{
			&cli.BoolFlag{Name: "admin", Usage: "let the user add and remove sites and users at the relay"},
			&cli.BoolFlag{Name: "limited", Usage: "let the user see and reach only the sites that you grant"},
			&cli.StringFlag{Name: "page", Usage: "print a link that logs a limited user in to the published page at this `HOST`"},
			&cli.StringFlag{Name: "sso", Usage: "in place of a user, invite everybody at the identity provider of this `SITE`"},
		},
		Action: action(p, (*office).invite),
	}
}

func grantCommand(p *ctl.Program) *cli.Command {
	return &cli.Command{
		Name: "grant", Usage: "give a user of the relay a role at sites",
		ArgsUsage:   "USER viewer|technician|operator|admin SITES",
		Description: selectionHelp + "\nWith all, a role other than technician also applies to sites that are added later.",
		Flags:       []cli.Flag{&cli.StringFlag{Name: "project", Usage: "limit a technician to this `PROJECT`"}},
		Action:      action(p, (*office).grant),
	}
}

func revokeCommand(p *ctl.Program) *cli.Command {
	return &cli.Command{
		Name: "revoke", Usage: "remove a user from sites", ArgsUsage: "USER SITES",
		Description: selectionHelp + "\nWith all, the user is first removed from the relay.",
		Flags:       []cli.Flag{&cli.BoolFlag{Name: "sso", Usage: "in place of a user, remove single sign-on from the relay"}},
		Action:      action(p, (*office).revoke),
	}
}

func usersCommand(p *ctl.Program) *cli.Command {
	return &cli.Command{
		Name: "users", Usage: "list the users of the relay", Flags: outputFlags(), Action: action(p, (*office).users),
	}
}

// userArgument returns the first of a number of arguments.
func userArgument(c *cli.Context, count int) (string, error) {
	if c.NArg() != count {
		return "", usageError(c)
	}
	if err := fleet.CheckUserName(c.Args().First()); err != nil {
		return "", ctl.Usagef("%v", err)
	}
	return c.Args().First(), nil
}

func (o *office) invite(c *cli.Context) error {
	if c.IsSet("sso") {
		return o.inviteBySignOn(c)
	}
	name, err := userArgument(c, 1)
	if err != nil {
		return err
	}
	if name == o.login.User {
		return ctl.WithHint(ctl.Usagef("that would replace the key by which the sites know you"),
			"another name for a second machine: warrenctl site invite %s-2", name)
	}
	if c.IsSet("page") {
		return o.inviteToPage(c, name)
	}
	var token relay.Token
	sites := allSites
	switch {
	case c.Bool("limited") && c.Bool("admin"):
		return ctl.Usagef("an administrator of the relay sees all sites; use either --admin or --limited")
	case c.Bool("limited"):
		sites = "SITES"
		token, err = o.relay.InviteLimited(c.Context, name)
	default:
		token, err = o.relay.Invite(c.Context, name, c.Bool("admin"))
	}
	if err != nil {
		return err
	}
	token.Login = o.login.Secret.Invitation()
	o.Printf("%s\n", token.Encode())
	o.Note("%s logs in with: warrenctl site login TOKEN", name)
	o.Note("Then give a role: warrenctl site grant %s viewer %s", name, sites)
	return nil
}

func lockOutError() error {
	return ctl.WithHint(ctl.Usagef("that could leave sites without an administrator"), "ask another administrator")
}

func (o *office) grant(c *cli.Context) error {
	name, err := userArgument(c, 3)
	if err != nil {
		return err
	}
	role, selection := v1.Role(c.Args().Get(1)), c.Args().Get(2)
	if !role.IsUserRole() {
		return ctl.Usagef("%q is not a role for users; use viewer, technician, operator or admin", role)
	}
	if c.IsSet("project") && (role == v1.RoleAdmin || c.String("project") == "") {
		return ctl.Usagef("--project needs the name of a project, and the role viewer, technician or operator")
	}
	if name == o.login.User && role != v1.RoleAdmin {
		return lockOutError()
	}
	users, err := o.relay.Users(c.Context)
	if err != nil {
		return err
	}
	i := slices.IndexFunc(users, func(u relay.User) bool { return u.Name == name })
	if i < 0 || !o.login.Secret.Proves(users[i]) {
		return ctl.WithHint(fmt.Errorf("%s has not logged in with an invitation from you or a colleague", name),
			"warrenctl site invite %s", name)
	}
	inTokens := o.login.Secret.Granted(users[i])
	if selection == allSites {
		if err := o.grantNewSites(c.Context, users[i], role.LimitedTo(c.String("project"))); err != nil {
			return err
		}
	}
	if users[i].Limited { // a browser has no other way to verify sites
		if _, err := o.vouch(c.Context); err != nil && !keepsNoRecord(err) {
			return err
		}
	}
	member := fleet.Member{Name: name, Role: role, Project: c.String("project"), Key: users[i].Key}
	done, pending, err := o.changeUsers(c, selection, func(p *ctl.Program, s *client.Store, _ string) error {
		op, err := member.Op(c.Context, s)
		if err != nil {
			return err
		}
		if _, err := s.Commit(c.Context, op); err != nil {
			return err
		}
		project := op.Object.(*v1.User).Spec.Project
		isLimited := project != "" && project != v1.AllProjects
		p.Printf("user/%s is %s%s\n", op.Key.Name, role, ctl.When(isLimited, " for project "+project))
		return nil
	})
	switch {
	case len(pending) == 0:
	case inTokens == "" || inTokens == role.LimitedTo(member.Project):
		o.Note("no role is granted at %s before the installation; repeat this then", strings.Join(pending, ","))
	default:
		err = errors.Join(err, pendingError(pending, name))
	}
	return errors.Join(err, grantError(users[i], o.relay.SetAccess(c.Context, name, relay.Granted, done)))
}

// grantNewSites sets the user's role in later site tokens.
func (o *office) grantNewSites(ctx context.Context, u relay.User, role v1.Role) error {
	// A site token has no projects, to which these roles may be limited.
	if role == v1.RoleTechnician || role.IsLimited() {
		o.Note("%s gets no role at sites that are added later; repeat this command for them", u.Name)
		return o.relay.SetGrant(ctx, u.Name, "")
	}
	if err := o.relay.SetGrant(ctx, u.Name, o.login.Secret.Grant(u, role)); err != nil {
		return err
	}
	o.Printf("%s is %s at sites that are added from now on\n", u.Name, role)
	return nil
}

func (o *office) revoke(c *cli.Context) error {
	if c.Bool("sso") {
		return o.revokeSignOn(c)
	}
	name, err := userArgument(c, 2)
	if err != nil {
		return err
	}
	if name == o.login.User {
		return lockOutError()
	}
	selection := c.Args().Get(1)
	all, err := o.relay.Sites(c.Context)
	if err != nil {
		return err
	}
	sites, err := selectFrom(all, selection, o.login.Secret)
	if err != nil {
		return err
	}
	granted, revoking := accessByUser(all)
	isRepeated := len(revoking[name]) > 0
	// This comes first, so that it also covers an interrupted command. Its failure must not keep the user at the sites.
	unrecorded := o.relay.SetAccess(c.Context, name, relay.Revoking, slices.Concat(splitPending(sites)))
	if unrecorded != nil {
		o.Note("warning: the relay keeps no record of this revocation: %v", unrecorded)
	}
	var removed atomic.Bool
	if selection == allSites {
		switch err := o.removeFromRelay(c.Context, name); {
		case relay.ReasonOf(err) == relay.NotFound: // as when this is repeated for a site that was silent
			o.Note("%v", err)
		case err != nil:
			return err
		default:
			removed.Store(true)
		}
	}
	done, pending, err := o.changeUsers(c, selection, func(p *ctl.Program, s *client.Store, site string) error {
		result := "no user " + name + " of the relay"
		hadAccess := slices.Contains(granted[name], site) || slices.Contains(revoking[name], site)
		for _, local := range fleet.UserNames(name) {
			u, err := s.Get(c.Context, meta.Key{Kind: v1.UserKind.Name, Name: local})
			switch {
			case errors.Is(err, store.ErrNotFound):
			case err != nil:
				return err
			case u.(*v1.User).Spec.Key == "":
				p.Note("user/%s has logged in with a token of this site, and stays; see warrenctl user rm", local)
			default:
				warn := resource.CredentialsOf(c.Context, p, s, local)
				if _, err := s.Commit(c.Context, store.DeleteOp(u)); err != nil {
					return err
				}
				warn()
				result = "user/" + local + " removed"
				hadAccess = true
				removed.Store(true)
			}
		}
		p.Printf("%s\n", result)
		resource.WarnOfInvited(c.Context, p, s, fleet.UserNames(name)...)
		if unrecorded != nil || !hadAccess {
			return nil
		}
		return o.confirmRevocation(c.Context, s, site, name)
	})
	var left []string
	if unrecorded == nil {
		left = o.leaveRevocations(c.Context, name, sites, done)
		err = errors.Join(err, o.relay.SetAccess(c.Context, name, relay.NoAccess, done))
	}
	if err == nil && !removed.Load() && !isRepeated {
		return ctl.WithHint(fmt.Errorf("found no user %s to revoke; nothing was changed", name), "warrenctl site users")
	}
	if len(pending) > 0 && o.hasIssuedAllTokens(c.Context) { // so these sites will obey
		pending = slices.DeleteFunc(pending, func(site string) bool { return slices.Contains(left, site) })
	}
	return errors.Join(err, pendingError(pending, name))
}

// confirmRevocation lets the relay remove a user again whom a recovery of the site brings back.
func (o *office) confirmRevocation(ctx context.Context, s *client.Store, site, user string) error {
	objects, revision, err := s.Only(v1.ClusterKind.Name).List(ctx)
	for _, cluster := range resource.All[*v1.Cluster](objects) {
		err = o.relay.ConfirmRevocation(ctx, site, user, o.login.User, cluster.Spec.ID, revision)
	}
	if err != nil && !keepsNoRecord(err) {
		return fmt.Errorf("a recovery of this site would bring %s back: %w", user, err)
	}
	return nil
}

// leaveRevocations has the relay tell the sites that the command has missed, and returns those that it will tell.
func (o *office) leaveRevocations(ctx context.Context, user string, sites []fleet.Status, done []string) (left []string) {
	for _, site := range sites {
		if slices.Contains(done, site.Name) {
			continue
		}
		switch err := o.relay.LeaveRevocation(ctx, site.Name, user, o.login.User); {
		case err == nil:
			left = append(left, site.Name)
		case relay.ReasonOf(err) != relay.NotFound: // a pending site goes with the user's tokens
			o.Note("warning: the relay cannot pass the revocation on to %s: %v", site.Name, err)
		}
	}
	if len(left) > 0 {
		o.Note("the relay will pass the revocation on to %s at the next contact", strings.Join(left, ","))
	}
	return left
}

// removeFromRelay also names the pending sites that have gone with the user's tokens.
func (o *office) removeFromRelay(ctx context.Context, name string) error {
	before, err := o.relay.Sites(ctx)
	if err != nil {
		return err
	}
	if err := o.relay.RemoveUser(ctx, name); err != nil {
		return err
	}
	o.fetchRemovals(ctx)
	o.Printf("%s removed from the relay, with any unused tokens that this user has made\n", name)
	after, err := o.relay.Sites(ctx)
	if err != nil {
		return err
	}
	for _, site := range before {
		if !slices.ContainsFunc(after, func(s relay.Site) bool { return s.Name == site.Name }) {
			o.Printf("site/%s removed; it needs a new token from warrenctl site add\n", site.Name)
		}
	}
	return nil
}

// changeUsers returns the sites at which the change has succeeded, even with an error, and those that are not installed.
func (o *office) changeUsers(
	c *cli.Context, selection string, change func(p *ctl.Program, s *client.Store, site string) error,
) (done, pending []string, err error) {
	sites, err := o.selectSites(c.Context, selection)
	if err != nil {
		return nil, nil, err
	}
	installed, pending := splitPending(sites)
	var mu sync.Mutex // for done
	var anyAway atomic.Bool
	r := round{sites: installed, parallel: defaultParallel}
	err = r.run(o.Program, c, func(p *ctl.Program, flags ctl.ClientFlags) int {
		p.GuardOutput()
		site := strings.TrimPrefix(flags.Context, relaylogin.Prefix)
		s, err := p.Dial(flags)
		if err == nil {
			err = change(p, s, site)
		}
		if err == nil {
			mu.Lock()
			done = append(done, site)
			mu.Unlock()
		}
		if errors.Is(err, client.ErrUnavailable) || relay.ReasonOf(err) == relay.Silent {
			anyAway.Store(true)
		}
		return p.Finish(c.Context, err)
	})
	if err != nil && anyAway.Load() {
		return done, pending, ctl.WithHint(err, "the same command again, once the sites that did not answer are back")
	}
	return done, pending, err
}

func (o *office) users(c *cli.Context) error {
	users, err := o.relay.Users(c.Context)
	if err != nil {
		return err
	}
	sites, err := o.relay.Sites(c.Context)
	if err != nil {
		return err
	}
	defer o.warnOfRevocations(sites)
	granted, _ := accessByUser(sites)
	type item struct {
		Name     string   `json:"name"`
		Admin    bool     `json:"admin"`
		NewSites v1.Role  `json:"roleAtNewSites,omitempty"`
		Key      string   `json:"key"`
		Limited  bool     `json:"limited,omitempty"`
		Sites    []string `json:"sites,omitempty"`
	}
	var items []item
	rows := printer.Table{{"NAME", "RELAY ADMIN", "ROLE AT NEW SITES", "SEES"}}
	for _, u := range users {
		role := o.login.Secret.Granted(u)
		x := item{Name: u.Name, Admin: u.Admin, NewSites: role, Key: u.Key, Limited: u.Limited}
		sees := allSites
		if u.Limited {
			x.Sites = granted[u.Name]
			sees = strings.Join(x.Sites, ",")
		}
		items = append(items, x)
		rows = append(rows, []string{u.Name, ctl.YesNo(u.Admin), string(role), sees})
	}
	if form := c.String("output"); form != "" {
		return printer.Document(o.Program, form, map[string]any{"items": items})
	}
	rows.Print(o.Out)
	return nil
}
