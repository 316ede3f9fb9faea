package sites

import (
	"cmp"

	"github.com/urfave/cli/v2"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/auth"
	"warren.io/warren/cmd/warrenctl/internal/contexts"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/runtime/addons/sites/fleet"
	"warren.io/warren/runtime/addons/sites/relay"
)

func loginCommand(p *ctl.Program) *cli.Command {
	return &cli.Command{
		Name: "login", Usage: "log in to a relay", ArgsUsage: "TOKEN|-",
		Description: "The first user takes the token from admin.token in the directory of the relay. Others get one\n" +
			"from warrenctl site invite. Your key is created on this machine and never leaves it.",
		Flags: []cli.Flag{
			&cli.StringFlag{Name: "user", Usage: "your user name, if the token does not include one"},
			&cli.StringFlag{Name: "address", Usage: "reach the relay at this `HOST:PORT`; needs no token if it has moved"},
			&cli.BoolFlag{Name: "replace", Usage: "replace your login at another relay; your key stays"},
			auth.NoBrowserFlag(),
		},
		Action: p.Action(logIn),
	}
}

func logIn(p *ctl.Program, c *cli.Context) error {
	address := c.String("address")
	if address != "" && contexts.CheckServers([]string{address}) != nil {
		return ctl.Usagef("--address %q: expected HOST:PORT", address)
	}
	if address != "" && c.NArg() == 0 {
		return action(p, (*office).move)(c)
	}
	login, err := p.RelayLogin(p.ReadClientFlags(c))
	if err != nil {
		return err
	}
	if c.NArg() == 0 && login.SignOn != nil {
		return auth.SignOnAtRelay(p, c, nil)
	}
	token, err := readToken(p, c, relay.ParseUserToken)
	if err != nil {
		return err
	}
	if token.Kind == relay.SignOnToken {
		return auth.SignOnAtRelay(p, c, &token)
	}
	name := cmp.Or(c.String("user"), token.Name, login.User)
	isInvited := token.Name != ""
	switch {
	case name == "":
		return ctl.WithHint(ctl.Usagef("the token does not name a user"), "the same command with --user NAME")
	case isInvited && name != token.Name:
		return ctl.WithHint(ctl.Usagef("the token is for the user %q", token.Name), "the same command without --user")
	case !login.Exists():
	case name != login.User, login.SignOn != nil:
		return ctl.WithHint(ctl.Usagef("you are logged in as %s already", login.User), "--config with another file")
	case token.Fingerprint != login.Fingerprint && !c.Bool("replace"):
		return ctl.WithHint(ctl.Usagef("you are logged in to another relay, at %s", login.Address),
			"--config with another file, or --replace")
	}
	if err := fleet.CheckUserName(name); err != nil {
		return ctl.Usagef("%v", err)
	}
	if err := login.EnsureKey(); err != nil {
		return err
	}
	if isInvited {
		if login.Secret, err = fleet.ParseInvitation(token.Login); err != nil {
			return ctl.Usagef("%v", err)
		}
	}
	login.Address = cmp.Or(address, token.Address)
	login.Fingerprint = token.Fingerprint
	login.User = name
	relay, err := login.Relay()
	if err != nil {
		return err
	}
	if err := login.Redeem(c.Context, relay, token.Secret); err != nil {
		return err
	}
	if err := login.Save(); err != nil {
		return err
	}
	p.Printf("logged in to the relay at %s as %s\n", login.Address, name)
	if isInvited {
		p.Note("An administrator can now give you a role: warrenctl site grant %s viewer all", name)
		return nil
	}
	return relay.SetGrant(c.Context, name, login.Secret.Grant(login.Self(), v1.RoleAdmin))
}

// move changes the address of the relay, if the same relay answers there.
func (o *office) move(c *cli.Context) error {
	o.login.Address = c.String("address")
	relay, err := o.login.Relay()
	if err != nil {
		return err
	}
	if _, err := relay.Sites(c.Context); err != nil {
		return err
	}
	if err := o.login.Save(); err != nil {
		return err
	}
	o.Printf("logged in to the relay at %s as %s\n", o.login.Address, o.login.User)
	return nil
}
