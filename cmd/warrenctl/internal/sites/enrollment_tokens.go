package sites

import (
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/urfave/cli/v2"

	"warren.io/warren/apis/meta"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/printer"
	"warren.io/warren/runtime/addons/sites/fleet"
	"warren.io/warren/runtime/addons/sites/relay"
)

func tokenCommand(p *ctl.Program) *cli.Command {
	return &cli.Command{
		Name: "token", Usage: "print an enrollment token, with which any number of boxes can wait", ArgsUsage: "NAME",
		Description: "The token goes into the disk image of a fleet. See " + enrollmentHelp,
		Flags: []cli.Flag{
			&cli.BoolFlag{Name: "revoke", Usage: "revoke the token instead; its sites go on, but site retire then needs another for their boxes"},
			&cli.StringFlag{Name: "restore", Usage: "make the token in this `FILE` valid again at a restored relay"},
		},
		Action: action(p, (*office).token),
	}
}

func tokensCommand(p *ctl.Program) *cli.Command {
	return &cli.Command{
		Name: "tokens", Usage: "list the enrollment tokens, and the boxes that were installed with them",
		Flags: outputFlags(), Action: action(p, (*office).tokens),
	}
}

func (o *office) token(c *cli.Context) error {
	if c.NArg() != 1 {
		return usageError(c)
	}
	name := c.Args().First()
	if why := meta.CheckName(name); why != "" {
		return ctl.Usagef("the name of a token %s", why)
	}
	if name == "list" || name == "ls" { // as with warrenctl token
		return ctl.WithHint(ctl.Usagef("%q cannot be the name of a token", name), "warrenctl site tokens")
	}
	if c.IsSet("restore") {
		return o.restoreToken(c, name)
	}
	if c.Bool("revoke") {
		if err := o.relay.RevokeEnrollmentToken(c.Context, name); err != nil {
			return err
		}
		o.fetchRemovals(c.Context)
		o.Printf("enrollment token %s revoked\n", name)
		o.Note("Boxes that were installed with it go on. To retire one, give it a valid token: warrenctl site retire SITE --%s FILE", tokenFlag)
		return nil
	}
	token, err := o.relay.CreateEnrollmentToken(c.Context, name)
	if err != nil {
		return err
	}
	token.Login = o.login.Secret.OfficeKey()
	o.Printf("%s\n", token.Encode())
	o.Note("Put this token into /etc/warren/config.yaml of the image: relay-token: TOKEN")
	return nil
}

// readEnrollmentToken returns the token in the file that a flag names, if it is one of this office.
func (o *office) readEnrollmentToken(c *cli.Context, flag string) (relay.Token, error) {
	text, err := os.ReadFile(c.String(flag))
	if err != nil && relay.IsEnrollmentToken(c.String(flag)) { // the error would quote the token
		return relay.Token{}, ctl.Usagef("--%s takes a file with the token, not the token itself", flag)
	}
	if err != nil {
		return relay.Token{}, fmt.Errorf("--%s: %w", flag, err)
	}
	token, err := fleet.ParseEnrollmentToken(string(text))
	switch {
	case err != nil:
		return token, ctl.Usagef("--%s: %v", flag, err)
	case token.Fingerprint != o.login.Fingerprint || token.Login != o.login.Secret.OfficeKey():
		return token, fmt.Errorf("--%s: the token is of another relay, or older than your shared secret", flag)
	}
	return token, nil
}

func (o *office) restoreToken(c *cli.Context, name string) error {
	if c.Bool("revoke") {
		return ctl.Usagef("--restore cannot be used with --revoke")
	}
	token, err := o.readEnrollmentToken(c, "restore")
	if err != nil {
		return err
	}
	if token.Name != name {
		return ctl.Usagef("--restore: the file has the token %s, not %s", token.Name, name)
	}
	if slices.ContainsFunc(o.fetchRemovals(c.Context), token.IsRevokedBy) {
		return fmt.Errorf("the enrollment token %s was revoked; make a new one", name)
	}
	if err := o.relay.RestoreEnrollmentToken(c.Context, token); err != nil {
		return err
	}
	o.Printf("enrollment token %s restored\n", name)
	return nil
}

func (o *office) tokens(c *cli.Context) error {
	if c.Args().Present() {
		return ctl.Usagef("site tokens takes no arguments")
	}
	tokens, err := o.relay.EnrollmentTokens(c.Context)
	if err != nil {
		return err
	}
	history, err := o.relay.Installations(c.Context)
	if err != nil {
		return err
	}
	defer o.warnOfMove(c.Context)
	installed := history.Installations
	if form := c.String("output"); form != "" {
		document := map[string]any{"items": tokens}
		if len(installed) > 0 {
			document["installations"] = installed
		}
		return printer.Document(o.Program, form, document)
	}
	defer o.printInstallations(installed, len(tokens) > 0)
	if len(tokens) == 0 {
		o.Note("no enrollment tokens")
		return nil
	}
	rows := printer.Table{{"NAME", "CREATED", "BY", "ADDRESS", "BOXES"}}
	for _, t := range tokens {
		isOfOther := func(i relay.Installation) bool { return i.Token != t.Name || i.TokenRevoked }
		boxes := strconv.Itoa(len(slices.DeleteFunc(slices.Clone(installed), isOfOther)))
		rows = append(rows, []string{t.Name, ctl.Ago(t.Created, o.Now()), t.CreatedBy, t.Address, boxes})
	}
	rows.Print(o.Out)
	return nil
}

func (o *office) printInstallations(all []relay.Installation, followsTable bool) {
	if len(all) == 0 {
		return
	}
	rows := printer.Table{{"TOKEN", "BOX", "SERIAL", "MAC", "SITE", "INSTALLED"}}
	for _, i := range all {
		token := i.Token + ctl.When(i.TokenRevoked, " (revoked)")
		rows = append(rows, []string{token, i.Code, i.Serial, strings.Join(i.MACs, ","), i.Site, ctl.Ago(i.Time, o.Now())})
	}
	o.Printf("%s", ctl.When(followsTable, "\n"))
	rows.Print(o.Out)
}
