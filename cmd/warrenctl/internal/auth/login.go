// Package auth has the verbs about users and their access: login, whoami, config, token and user.
package auth

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"warren.io/warren/apis/rpc"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/contexts"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/printer"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/pki"
)

// LoginCommand returns the verb login.
func LoginCommand(p *ctl.Program) *cli.Command {
	return &cli.Command{
		Name: "login", Usage: "log in to a cluster with a token, or by single sign-on", ArgsUsage: "[HOST:PORT[,HOST:PORT...]]",
		Description: "HOST:PORT is the address of a manager. Your key is created on this machine and never leaves it. The login is stored as a context\n" +
			"and becomes the current one. Its name is set by --context (default: the host name).\n\n" +
			"With --fingerprint, you log in with the account of your company. Without arguments, login repeats that (see: warrenctl help sso).\n\n" +
			"With --docker, docker, skopeo, buildah and podman can push images to the cluster and pull them (see: warrenctl help images). Without\n" +
			"--token they use your existing login.",
		Flags: []cli.Flag{
			&cli.StringFlag{Name: "token", Usage: "the token, printed by warrenctl token create", EnvVars: []string{"WARREN_TOKEN"}},
			&cli.StringFlag{Name: "user", Usage: "your user name, if the token does not include one"},
			&cli.StringFlag{Name: "fingerprint", Usage: "for single sign-on: the output of warrenctl cluster ca --fingerprint"},
			NoBrowserFlag(),
			&cli.BoolFlag{Name: "docker", Usage: "also log in docker and similar programs"},
			&cli.BoolFlag{Name: "print", Usage: "with --docker: only print the password, for docker login --password-stdin"},
		},
		Action: p.Action(runLogin),
	}
}

func runLogin(p *ctl.Program, c *cli.Context) error {
	servers := strings.Split(c.Args().First(), ",")
	text := cmp.Or(c.String("token"), p.Getenv("WARREN_TOKEN"))
	switch {
	case c.Args().Len() > 1, text != "" && !c.Args().Present():
		return errNoLogin
	case text != "" && c.IsSet("fingerprint"):
		return ctl.Usagef("use either a token or --fingerprint, not both")
	case text == "" && c.Bool("docker") && !c.IsSet("fingerprint"):
		return runDockerLogin(p, c, p.ReadClientFlags(c))
	case text == "":
		return runSignOn(p, c)
	}
	if err := contexts.CheckServers(servers); err != nil {
		return ctl.Usagef("%v", err)
	}
	token, err := pki.ParseToken(text)
	if err != nil {
		return ctl.WithHint(ctl.Usagef("%v", err), "a token from an administrator, created with warrenctl token create --role viewer")
	}
	a := p.ReadClientFlags(c)
	host, _, _ := net.SplitHostPort(servers[0])
	name := cmp.Or(a.Context, host)
	if err := contexts.CheckName(name); err != nil {
		return ctl.Usagef("--context: %v", err)
	}
	path, err := p.ConfigPath(a)
	if err != nil {
		return err
	}
	var in rpc.LoginResult
	err = contexts.Change(path, func(cfg *contexts.Config) error {
		if x, err := cfg.Find(name); err == nil && x.Pin() != token.Pin {
			return ctl.WithHint(ctl.Usagef("context %q belongs to another cluster", name), "--context with another name")
		}
		x := contexts.Context{Name: name, Servers: servers}
		var err error
		if in, x.Credentials, err = requestCertificate(c.Context, servers, token, c.String("user")); err != nil {
			return fmt.Errorf("login: %w", err)
		}
		if user, err := x.Open(); err == nil {
			x.Servers = ctl.ManagerAddresses(c.Context, servers, user)
		}
		cfg.Put(x)
		cfg.Current = name
		return nil
	})
	if err != nil {
		return err
	}
	p.Printf("logged in as %s (%s), context %q\n", in.User, in.Role, name)
	return dockerLoginAfter(p, c, name)
}

// dockerLoginAfter carries out --docker for a context that has just logged in.
func dockerLoginAfter(p *ctl.Program, c *cli.Context, name string) error {
	if !c.Bool("docker") {
		return nil
	}
	a := p.ReadClientFlags(c)
	a.Context, a.Keys, a.ServerSet = name, "", false
	return runDockerLogin(p, c, a)
}

// requestCertificate creates a key and exchanges the token for its certificate.
func requestCertificate(ctx context.Context, servers []string, token pki.Token, user string) (rpc.LoginResult, pki.Credentials, error) {
	var in rpc.LoginResult
	a, err := pki.NewJoinRequest(cmp.Or(user, "user"), token.Pin)
	if err != nil {
		return in, pki.Credentials{}, err
	}
	csr, err := a.CSR()
	if err != nil {
		return in, pki.Credentials{}, err
	}
	s, err := client.DialAny(servers, client.Options{TLS: a.TLS()})
	if err != nil {
		return in, pki.Credentials{}, ctl.Usagef("%v", err)
	}
	defer s.Close()
	in, err = client.CallWithToken(ctx, func(ctx context.Context) (rpc.LoginResult, error) {
		return s.Membership.Login(ctx, rpc.LoginParams{Token: token.String(), User: user, CSR: csr})
	})
	if err != nil {
		if hint := client.TokenHint(err); hint != "" && ctx.Err() == nil {
			err = ctl.WithHint(err, "%s", hint)
		}
		return in, pki.Credentials{}, err
	}
	papers, err := a.Credentials(in.Certificate)
	return in, papers, err
}

// WhoamiCommand returns the verb whoami.
func WhoamiCommand(p *ctl.Program) *cli.Command {
	return &cli.Command{
		Name: "whoami", Usage: "show your user name, role and server",
		Action: func(c *cli.Context) error {
			t, err := p.ResolveEndpoint(p.ReadClientFlags(c))
			if err != nil {
				return err
			}
			s, err := p.Client(c)
			if err != nil {
				return err
			}
			me, err := s.Membership.Whoami(c.Context)
			if err != nil {
				return err
			}
			rows := printer.Table{{"user", me.Name}, {"role", me.Role}, {"server", strings.Join(t.Servers, ",")}}
			if v1.Role(me.Role).IsLimited() {
				own, err := s.Membership.Projects(c.Context)
				if err != nil {
					return err
				}
				rows = slices.Insert(rows, 2, []string{"projects", strings.Join(own, ",")})
			}
			if t.User != nil {
				rows = append(rows, []string{"context", t.Context})
				if expires := endOfLogin(c.Context, s, t.User); !expires.IsZero() {
					rows = append(rows, []string{"expires", expires.UTC().Format(time.RFC3339)})
				}
			}
			if t.Site != nil {
				rows = append(rows, []string{"relay", t.Site.Login.Address})
			}
			rows.Print(p.Out)
			return nil
		},
	}
}
