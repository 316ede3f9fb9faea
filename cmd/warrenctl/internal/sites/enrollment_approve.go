package sites

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"warren.io/warren/apis/meta"
	"warren.io/warren/apis/rpc"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/apply"
	"warren.io/warren/cmd/warrenctl/internal/auth"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/relaylogin"
	"warren.io/warren/cmd/warrenctl/internal/resource"
	"warren.io/warren/runtime/addons/sites/fleet"
	"warren.io/warren/runtime/addons/sites/relay"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/store"
)

func approveCommand(p *ctl.Program) *cli.Command {
	return &cli.Command{
		Name: "approve", Usage: "make a waiting box a new site, or a further node of one",
		ArgsUsage: "BOX SITE | --list FILE", Description: boxHelp, Action: action(p, (*office).approve),
		Flags: append(ctl.FileFlags(),
			&cli.StringSliceFlag{Name: "var", Usage: "replace ${KEY} in the files, given as `KEY=VALUE`; can be repeated"},
			&cli.StringSliceFlag{Name: "env-file", Usage: "take the values of ${KEY} from this `FILE`; can be repeated"},
			&cli.StringSliceFlag{Name: "label", Usage: "give the new site the label `KEY=VALUE`; can be repeated"},
			&cli.StringFlag{Name: "role", Usage: "join an existing site as worker, manager, standby or witness"},
			&cli.StringFlag{Name: "node-name", Usage: "`NAME` of the node (default: SITE, or with --role SITE-XXXX)"},
			&cli.StringFlag{Name: "list", Usage: "approve the boxes in this CSV `FILE` that are waiting"},
			ctl.TimeoutFlag(ctl.SinceProgress),
		),
	}
}

// candidate is a box with what it is to become.
type candidate struct {
	box, site      string
	role, node     string // without a role, the box founds the site
	labels, values map[string]string
	manifests      []byte
	set            string
}

func (o *office) approve(c *cli.Context) error {
	base := candidate{box: c.Args().Get(0), site: c.Args().Get(1), role: c.String("role"), node: c.String("node-name")}
	var err error
	if base.labels, err = keyValues(c, "label"); err != nil {
		return err
	}
	if base.values, err = keyValues(c, "var"); err != nil {
		return err
	}
	if c.IsSet("list") && c.NArg() == 0 {
		return o.approveList(c, base)
	}
	if c.IsSet("list") || c.NArg() != 2 {
		return usageError(c)
	}
	if isForNewSite := slices.ContainsFunc([]string{"file", "var", "env-file", "label"}, c.IsSet); isForNewSite && base.role != "" {
		return ctl.Usagef("a box that joins a site gets no files, variables or labels; leave out either these or --role")
	}
	if err := o.prepare(c, &base); err != nil {
		return err
	}
	box, err := o.findBox(c.Context, base.box)
	if err != nil {
		return err
	}
	return o.install(c, base, box)
}

func keyValues(c *cli.Context, flag string) (map[string]string, error) {
	all := map[string]string{}
	for _, text := range c.StringSlice(flag) {
		key, value, ok := strings.Cut(text, "=")
		if !ok || key == "" {
			return nil, ctl.Usagef("--%s: write KEY=VALUE", flag) // the text may be a password
		}
		all[key] = value
	}
	return all, nil
}

// prepare checks a candidate, and reads the files of a new site with its values.
func (o *office) prepare(c *cli.Context, x *candidate) error {
	if err := checkSiteName(x.site); err != nil {
		return err
	}
	if why := meta.CheckName(x.node); x.node != "" && why != "" {
		return ctl.Usagef("the name of a node %s", why)
	}
	var problems meta.Problems
	if meta.CheckLabels(&problems, "labels", x.labels); problems.Err() != nil {
		return ctl.Usagef("%v", problems.Err())
	}
	if x.role != "" {
		if !slices.Contains(auth.TokenRoles(), x.role) || v1.Role(x.role).IsUserRole() {
			return ctl.Usagef("%q is not a role for a box; use worker, manager, standby or witness", x.role)
		}
		return nil
	}
	if !c.IsSet("file") {
		if len(x.values) > 0 || c.IsSet("env-file") {
			return ctl.WithHint(ctl.Usagef("variables replace ${KEY} in files, but there is no -f"), enrollmentHelp)
		}
		return nil
	}
	values := map[string]string{"SITE": x.site}
	maps.Copy(values, x.values)
	read, err := apply.LoadForNewCluster(o.Program, c, values)
	if err != nil {
		return err
	}
	if read.Project != nil {
		x.set = read.Project.Name
	}
	if x.manifests, err = manifest.YAML(read.Objects()...); err == nil && len(x.manifests) > manifest.MaxFile {
		err = errors.New("an approval carries at most 1 MiB of manifests; let the site fetch the rest with a GitSource")
	}
	return err
}

// install approves a box, unless that was done before, and follows it.
func (o *office) install(c *cli.Context, x candidate, box relay.Box) error {
	a := fleet.Approval{Action: relay.FoundSite, Site: x.site, Node: cmp.Or(x.node, x.site)}
	complete := o.completeFounder
	if x.role != "" {
		a.Action, a.Node, complete = relay.JoinSite, cmp.Or(x.node, x.joinerName()), o.completeJoiner
	}
	isNeeded, err := o.needsApproval(box, a)
	if isNeeded && err == nil {
		if err = complete(c, x, box, &a); err == nil {
			err = o.send(c, box, a, x.labels)
		}
	}
	if relay.ReasonOf(err) == relay.Exists && box.State == relay.BoxWaiting {
		return ctl.WithHint(err, "--role worker, to add the box to that site; or warrenctl site replace, if its box is dead")
	}
	if err != nil {
		return err
	}
	s, err := o.complete(c, box, x.site, "connected")
	if err != nil {
		return err
	}
	return s.Close()
}

// joinerName depends only on what the user has written, so that a line of a list lets in no second box.
func (x candidate) joinerName() string {
	sum := sha256.Sum256([]byte(strings.ToLower(x.box)))
	return fmt.Sprintf("%s-%x", x.site, sum[:2])
}

func (o *office) completeFounder(c *cli.Context, x candidate, _ relay.Box, a *fleet.Approval) error {
	members, err := o.members(c.Context)
	a.Login, a.Manifests, a.Set = o.login.Secret.Enroll(x.site, members).Encode(), x.manifests, x.set
	return err
}

// joinTokenLifetime lets a box be switched off for a weekend between its approval and its installation.
const joinTokenLifetime = 7 * 24 * time.Hour

// completeJoiner gets a token from the site, which checks that the user is an admin there.
func (o *office) completeJoiner(c *cli.Context, x candidate, box relay.Box, a *fleet.Approval) error {
	if err := o.checkAdmin(c.Context); err != nil { // before a token is made that nobody could use
		return err
	}
	s, err := o.dial(c, x.site)
	if err != nil {
		return err
	}
	defer func() { _ = s.Close() }()
	switch _, err := s.Get(c.Context, meta.Key{Kind: v1.NodeKind.Name, Name: a.Node}); {
	case err == nil && box.State == relay.BoxWaiting:
		return ctl.WithHint(fmt.Errorf("site %s has a node %s already", x.site, a.Node),
			"--node-name; or if that machine is gone, first: warrenctl --context %s node rm %s", x.site, a.Node)
	case err != nil && !errors.Is(err, store.ErrNotFound):
		return err
	}
	token, err := resource.CreateTokenWithinSession(c.Context, s.Membership.CreateToken,
		rpc.TokenParams{Role: x.role, TTL: joinTokenLifetime, Uses: 1})
	if err != nil {
		return err
	}
	managers, err := s.Membership.Managers(c.Context, false)
	if err != nil {
		return err
	}
	a.Join.Token, a.Join.Managers = token.Text, []string{token.Address}
	for _, m := range managers {
		if m.Address != token.Address {
			a.Join.Managers = append(a.Join.Managers, m.Address)
		}
	}
	if a.Join.Managers = slices.DeleteFunc(a.Join.Managers, func(m string) bool { return m == "" }); len(a.Join.Managers) == 0 {
		return fmt.Errorf("no manager of site %s knows an address at which the box could reach it", x.site)
	}
	return nil
}

// checkAdmin fails with the relay's own refusal unless the user is one of its administrators.
func (o *office) checkAdmin(ctx context.Context) error {
	_, err := o.relay.EnrollmentTokens(ctx)
	return err
}

// dial connects to a site. The caller closes the connection.
func (o *office) dial(c *cli.Context, site string) (*client.Store, error) {
	own := &ctl.Program{Context: c.Context, Out: o.Out, Err: o.Err, Now: o.Now, Getenv: o.Getenv, Embedded: true}
	return own.Dial(ctl.ClientFlags{Config: o.config, Context: relaylogin.Prefix + site})
}
