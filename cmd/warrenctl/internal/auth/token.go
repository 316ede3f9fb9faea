package auth

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"warren.io/warren/apis/meta"
	"warren.io/warren/apis/rpc"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/resource"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/store"
)

// TokenCommand returns the verb token.
func TokenCommand(p *ctl.Program) *cli.Command {
	return &cli.Command{
		Name: "token", Usage: "create, list and revoke tokens for machines, users and programs",
		ArgsUsage: "create|list|revoke ...",
		Subcommands: []*cli.Command{
			{Name: "create", Usage: "create a token and print it once", Action: p.Action(createToken), Flags: []cli.Flag{
				&cli.StringFlag{Name: "role", Usage: "role of the machine, worker, manager, witness or standby; or of the user, viewer, technician, operator or admin; " +
					"for --program also metrics (default: the current role of --user)"},
				&cli.StringFlag{Name: "user", Usage: "user who logs in with the token; an existing user gets a new key (default: a new user, who chooses a name)"},
				&cli.StringFlag{Name: "program", Usage: "create a credential of this `NAME` for CI jobs, curl or Prometheus, " +
					"which use it without a login; it expires only with --ttl"},
				&cli.BoolFlag{Name: "link", Usage: "print a link with which --user logs in a browser at the published page, and keeps other logins"},
				projectFlag(),
				&cli.DurationFlag{Name: "ttl", Value: 24 * time.Hour, Usage: "how long the token is valid; the default ends with a single sign-on at the latest"},
				&cli.IntFlag{Name: "uses", Value: 1, Usage: "how many times it can be used"},
			}},
			{Name: "list", Aliases: []string{"ls"}, Usage: "list tokens, including recently used and expired ones",
				Action: listTokens(p)},
			{Name: "revoke", Usage: "revoke tokens; nodes and users that already used them are not affected", ArgsUsage: "ID...", Action: deleteAction(p, v1.TokenKind, "token ID", "revoked")},
		},
	}
}

func createToken(p *ctl.Program, c *cli.Context) error {
	if c.Bool("link") && (c.String("user") == "" || c.IsSet("program")) {
		return ctl.Usagef("--link needs --user NAME, and no --program")
	}
	if c.IsSet("program") {
		return createCredential(p, c)
	}
	role, user := v1.Role(c.String("role")), c.String("user")
	if role == "" && user == "" {
		return ctl.WithHint(ctl.Usagef("missing role or user"), "warrenctl token create --role worker")
	}
	if role == v1.RoleMetrics {
		return ctl.WithHint(ctl.Usagef("the role metrics is only for programs"), "warrenctl token create --role metrics --program prometheus")
	}
	if role != "" && !slices.Contains(TokenRoles(), string(role)) {
		return ctl.WithHint(ctl.Usagef("--role %q: use worker, manager, witness or standby for machines; viewer, technician, operator or admin for users", role),
			"warrenctl token create --role worker")
	}
	if user != "" && role != "" && !role.IsUserRole() {
		return ctl.Usagef("--user needs a user role, and %s is for machines", role)
	}
	s, err := p.Client(c)
	if err != nil {
		return err
	}
	was, err := userSpec(c.Context, s, user)
	if err != nil {
		return err
	}
	has := was.Role.Unlimited()
	if role == "" {
		if role = has; role == "" {
			return ctl.WithHint(ctl.Usagef("user %q does not exist yet, so the token needs a role", user),
				"warrenctl token create --role viewer --user %s", user)
		}
	}
	project, err := projectFor(c, role, was)
	if err != nil {
		return err
	}
	params := rpc.TokenParams{Role: string(role), User: user, Project: project, TTL: c.Duration("ttl"), Uses: c.Int("uses")}
	if c.Bool("link") {
		return createLink(p, c, s, params, was)
	}
	t, err := issueToken(c, s, params)
	if err != nil {
		return err
	}
	p.Printf("%s\n", t.Text)
	if role.IsUserRole() {
		if has != "" {
			next := meta.New[v1.User](user)
			next.Spec.Role, next.Spec.Project = role, project
			project = resultingProject(c.Context, s, next)
		}
		p.Note("token %s: valid for %d login(s) as %s until %s:\n  warrenctl login %s --token TOKEN%s", t.ID, c.Int("uses"), describeRole(role, project),
			t.Expires.Format(time.RFC3339),
			cmp.Or(t.Address, "HOST:PORT"), ctl.When(user == "", " --user NAME"))
		if has != "" && has != role {
			p.Note("warning: %s is %s now, and this login changes that to %s\n"+
				"try: warrenctl token revoke %s, and the same command without --role, which keeps %s", user, has, role, t.ID, has)
		}
		return nil
	}
	p.Note("token %s: valid for %d machine(s) until %s:\n  warren join %s --token TOKEN%s", t.ID, c.Int("uses"),
		t.Expires.Format(time.RFC3339), cmp.Or(t.Address, "HOST:PORT"), ctl.When(role != v1.RoleWorker, " --listen 0.0.0.0:7070"))
	return nil
}

// issueToken creates a token for a user or a machine. Without --ttl, one that lasts for the rest of a single sign-on will do.
func issueToken(c *cli.Context, s *client.Store, params rpc.TokenParams) (rpc.IssuedToken, error) {
	if params.TTL == 0 {
		return rpc.IssuedToken{}, ctl.Usagef("--ttl must be 1m or more")
	}
	if c.IsSet("ttl") {
		return s.Membership.CreateToken(c.Context, params)
	}
	return resource.CreateTokenWithinSession(c.Context, s.Membership.CreateToken, params)
}

// userSpec returns the spec of a user, which is empty if there is no such user.
func userSpec(ctx context.Context, s *client.Store, user string) (v1.UserSpec, error) {
	if user == "" {
		return v1.UserSpec{}, nil
	}
	o, err := s.Get(ctx, meta.Key{Kind: v1.UserKind.Name, Name: user})
	switch {
	case errors.Is(err, store.ErrNotFound):
		return v1.UserSpec{}, nil
	case err != nil:
		return v1.UserSpec{}, err
	}
	return o.(*v1.User).Spec, nil
}

// TokenRoles returns the roles that a token can have.
func TokenRoles() []string {
	machines := []v1.Role{v1.RoleWorker, v1.RoleManager, "witness", "standby"}
	return ctl.Collect(append(machines, v1.UserRoles...), func(r v1.Role) string { return string(r) })
}

// deleteAction returns the action that deletes the objects of a kind in the arguments, one after the other.
func deleteAction(p *ctl.Program, k *meta.Kind, what, done string) cli.ActionFunc {
	return p.Connected(func(p *ctl.Program, c *cli.Context, s *client.Store) error {
		if !c.Args().Present() {
			return ctl.WithHint(ctl.Usagef("missing %s", what), "warrenctl %s list", strings.ToLower(k.Name))
		}
		for _, name := range c.Args().Slice() {
			key := meta.Key{Kind: k.Name, Name: name}
			warn := func() {}
			if k == v1.UserKind {
				warn = resource.CredentialsOf(c.Context, p, s, name)
			}
			if _, err := s.Commit(c.Context, resource.DeleteOp(key)); err != nil {
				return ctl.ObjectError(key, err)
			}
			p.Printf("%s %s\n", ctl.RefName(k.Name, name), done)
			warn()
		}
		if k == v1.TokenKind {
			finishRevocation(p, c, s)
		}
		if k == v1.UserKind {
			resource.WarnOfInvited(c.Context, p, s, c.Args().Slice()...)
		}
		return nil
	})
}
