package auth

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/urfave/cli/v2"

	"warren.io/warren/apis/meta"
	"warren.io/warren/apis/rpc"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/contexts"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/get"
	"warren.io/warren/cmd/warrenctl/internal/printer"
	"warren.io/warren/cmd/warrenctl/internal/resource"
	"warren.io/warren/runtime/addons/sites/relay"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/pki"
)

// credentialParams returns what the flags of token create --program ask for.
func credentialParams(c *cli.Context) (params rpc.TokenParams, err error) {
	params = rpc.TokenParams{Program: c.String("program"), Role: c.String("role")}
	switch why := meta.CheckName(params.Program); {
	case why != "":
		return params, ctl.Usagef("--program %s", why)
	case c.IsSet("user") || c.IsSet("uses"):
		return params, ctl.Usagef("--program takes neither --user nor --uses: nobody logs in with a credential")
	case !v1.Role(params.Role).IsProgramRole():
		return params, ctl.Usagef("--program needs --role metrics, viewer, technician, operator or admin")
	case c.IsSet("ttl") && c.Duration("ttl") == 0:
		return params, ctl.Usagef("--ttl must be 1m or more; leave it out for a credential that does not expire")
	case c.IsSet("ttl"):
		params.TTL = c.Duration("ttl")
	}
	params.Project, err = projectFor(c, v1.Role(params.Role), v1.UserSpec{})
	return params, err
}

func createCredential(p *ctl.Program, c *cli.Context) error {
	params, err := credentialParams(c)
	if err != nil {
		return err
	}
	via, err := p.ResolveEndpoint(p.ReadClientFlags(c))
	if err != nil {
		return err
	}
	s, err := p.Client(c)
	if err != nil {
		return err
	}
	issued, err := s.Membership.CreateToken(c.Context, params)
	if err != nil {
		return err
	}
	var credential ctl.Credential
	if credential.Token, err = pki.ParseProgramToken(issued.Text); err != nil {
		return err
	}
	if via.Site == nil {
		credential.Route = directRoute(c.Context, s, via, issued.Address)
	} else if credential.Route, err = admitToRelay(c.Context, via.Site, credential.Token); err != nil {
		key := meta.Key{Kind: v1.TokenKind.Name, Name: issued.ID}
		_, undone := s.Commit(context.WithoutCancel(c.Context), resource.DeleteOp(key))
		return errors.Join(fmt.Errorf("let the credential through the relay: %w", err), undone)
	}
	p.Printf("%s\n", credential.Encode())
	until := "it is revoked"
	if !issued.Expires.Equal(v1.NoExpiry()) {
		until = issued.Expires.Format(time.RFC3339)
	}
	p.Note("token %s: valid as %s until %s; put it into %s, or send it as a bearer token",
		issued.ID, describeRole(v1.Role(params.Role), params.Project), until, ctl.CredentialVariable)
	if user := p.UserName(); user != "" {
		p.Note("it also ends when %s is removed, gets a new key, or is no longer an admin", user)
	}
	if credential.Route.Site == "" && len(credential.Route.Servers) == 0 {
		p.Note("warning: the credential has no address of a manager, so warrenctl needs WARREN_SERVER, too")
	}
	return nil
}

// directRoute returns the addresses by which the admin has come, followed by those of all managers.
func directRoute(ctx context.Context, s *client.Store, via ctl.Endpoint, advertised string) (route ctl.Route) {
	addresses := append(slices.Clone(via.Servers), advertised)
	if via.Credential != nil && via.Credential.Route.Site != "" { // only a user of the relay can let another one in
		addresses = []string{advertised}
	}
	managers, _ := s.Membership.Managers(ctx, false) // one address will do
	for _, m := range managers {
		addresses = append(addresses, m.Address)
	}
	for _, a := range addresses {
		isUsable := !strings.HasPrefix(a, "unix:") && contexts.CheckServers([]string{a}) == nil
		if isUsable && !slices.Contains(route.Servers, a) {
			route.Servers = append(route.Servers, a)
		}
	}
	return route
}

// relayUser returns the name of a credential at the relay, where those of all sites meet.
func relayUser(site, name string) string {
	sum := sha256.Sum256([]byte(site + "/" + name))
	return fmt.Sprintf("token-%.30s-%x", strings.ReplaceAll(name+"-"+site, ".", "-"), sum[:4])
}

// admitToRelay makes the credential's key a user of the relay who reaches only this site, and has no fleet secret.
func admitToRelay(ctx context.Context, site *ctl.SiteRoute, token pki.ProgramToken) (ctl.Route, error) {
	route := ctl.Route{Site: site.Name, Relay: site.Login.Address, Fingerprint: site.Login.Fingerprint}
	user := relayUser(site.Name, token.Name)
	invitation, err := site.Relay.InviteLimited(ctx, user)
	if err != nil {
		return route, err
	}
	own, err := relay.NewClient(route.Relay, route.Fingerprint, token.RelayKey())
	if err != nil {
		return route, err
	}
	if _, err := own.Login(ctx, relay.LoginRequest{Secret: invitation.Secret}); err != nil {
		return route, err
	}
	return route, site.Relay.SetAccess(ctx, user, relay.Granted, []string{site.Name})
}

// finishRevocation removes revoked credentials from the relay, and names the tokens that they have created.
func finishRevocation(p *ctl.Program, c *cli.Context, s *client.Store) {
	names := c.Args().Slice()
	if via, err := p.ResolveEndpoint(p.ReadClientFlags(c)); err == nil && via.Site != nil {
		users, _ := via.Site.Relay.Users(c.Context) // the site refuses the credential in any case
		for _, name := range names {
			user := relayUser(via.Site.Name, name)
			if !slices.ContainsFunc(users, func(u relay.User) bool { return u.Name == user }) {
				continue
			}
			err := via.Site.Relay.SetAccess(c.Context, user, relay.NoAccess, []string{via.Site.Name})
			if err = errors.Join(err, via.Site.Relay.RemoveUser(c.Context, user)); err != nil {
				p.Note("warning: the site refuses %s, but the relay keeps its user %s: %v", name, user, err)
			}
		}
	}
	// The list fails if a credential has revoked itself.
	objects, _, _ := s.Only(v1.TokenKind.Name, v1.UserKind.Name, v1.NodeKind.Name).List(c.Context)
	for _, o := range objects {
		author, isToken := strings.CutPrefix(o.Meta().Annotations[v1.AnnotationAuthor], "token/")
		if !isToken || !slices.Contains(names, author) {
			continue
		}
		if t, ok := o.(*v1.Token); ok {
			p.Note("warning: token/%s (%s) was created by token/%s, and stays", t.Metadata.Name, t.Spec.Role, author)
		} else {
			p.Note("warning: %s was let in by token/%s, and stays", ctl.RefName(o.Key().Kind, o.Key().Name), author)
		}
	}
}

// listTokens returns the action that lists tokens. If there are credentials, it adds their last use.
func listTokens(p *ctl.Program) cli.ActionFunc {
	return p.Connected(func(p *ctl.Program, c *cli.Context, s *client.Store) error {
		objects, _, err := s.Only(v1.TokenKind.Name, v1.NodeKind.Name).List(c.Context)
		tokens := resource.All[*v1.Token](objects)
		if err != nil || !slices.ContainsFunc(tokens, v1.IsCredential) {
			return get.ListAction(p, v1.TokenKind)(c)
		}
		memories := askManagers(c.Context, p, s, resource.All[*v1.Node](objects))
		rows := printer.Table{{"NAME"}}
		for _, column := range v1.TokenKind.Columns {
			rows[0] = append(rows[0], column.Name)
		}
		rows[0] = append(rows[0], "LAST USE")
		for _, t := range tokens {
			row := []string{t.Metadata.Name}
			for _, column := range v1.TokenKind.Columns {
				row = append(row, column.Value(t, p.Now()))
			}
			rows = append(rows, append(row, lastUse(t, memories, p.Now())))
		}
		rows.Print(p.Out)
		return nil
	})
}

// askTimeout is how long token list waits for a manager.
const askTimeout = 3 * time.Second

// askManagers returns what each manager remembers, and nil for one that does not answer.
func askManagers(ctx context.Context, p *ctl.Program, s *client.Store, nodes []*v1.Node) []*rpc.NodeProcess {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	nodes = slices.DeleteFunc(nodes, func(n *v1.Node) bool { return n.Status.Role != v1.RoleManager })
	memories := make([]*rpc.NodeProcess, len(nodes))
	var asking sync.WaitGroup
	for i, n := range nodes {
		asking.Go(func() {
			memories[i], _ = s.NodeOperations().Process(ctx, &rpc.NodeProcessRequest{Node: n.Metadata.Name})
		})
	}
	asking.Wait()
	for i, n := range nodes {
		if memories[i] == nil {
			p.Note("warning: manager %s does not answer, so its uses of credentials are missing", n.Metadata.Name)
		}
	}
	return memories
}

// lastUse says no more than the managers know: one that has restarted or is silent may have seen a later use.
func lastUse(t *v1.Token, memories []*rpc.NodeProcess, now time.Time) string {
	if !v1.IsCredential(t) {
		return ""
	}
	const unseen = time.Duration(math.MaxInt64)
	latest, remembered := unseen, max(now.Sub(t.Metadata.Created), time.Second)
	for _, m := range memories {
		remembered = min(remembered, time.Duration(m.GetUptimeNanos()))
		if ago, ok := m.GetCredentialUses()[t.Metadata.Name]; ok {
			latest = min(latest, time.Duration(ago))
		}
	}
	age := func(d time.Duration) string { return v1.Age(now.Add(-d), now) }
	mayHaveForgotten := func(m *rpc.NodeProcess) bool { return time.Duration(m.GetUptimeNanos()) < latest }
	switch {
	case latest == unseen && (remembered == 0 || len(memories) == 0):
		return "unknown"
	case latest == unseen:
		return "none in " + age(remembered)
	case slices.ContainsFunc(memories, mayHaveForgotten):
		return age(latest) + " ago or later"
	}
	return age(latest) + " ago"
}
