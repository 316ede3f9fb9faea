package auth

import (
	"errors"
	"fmt"
	"time"

	"github.com/urfave/cli/v2"
	"google.golang.org/grpc/metadata"

	"warren.io/warren/apis/rpc"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/ingress"
	"warren.io/warren/runtime/client"
)

// createLink prints a token as a link to the published page. was is the present spec of its user, or empty.
func createLink(p *ctl.Program, c *cli.Context, s *client.Store, params rpc.TokenParams, was v1.UserSpec) error {
	wanted := v1.UserSpec{Role: v1.Role(params.Role), Project: params.Project, Key: was.Key}
	wanted.Default()
	if was.Role != "" && wanted != was { // the user's other logins would get the new rights, too
		return ctl.WithHint(ctl.Usagef("%s is %s, and a link cannot change that", params.User, describeRole(was.Role, was.Project)),
			"the same command without --role and --project; or first warrenctl user set-role")
	}
	page, address, err := ingress.FindPage(c.Context, s, func(i *v1.Ingress) bool { return i.Spec.Rules[0].UI.Relay == "" })
	if errors.Is(err, ingress.ErrNoPage) {
		return ctl.WithHint(fmt.Errorf("--link: %w", err), "warrenctl ui --publish HOST")
	}
	if err != nil {
		return err
	}
	c.Context = metadata.AppendToOutgoingContext(c.Context, rpc.PageHeader, page.Spec.UIHost()) // so that it ends with the page
	t, err := issueToken(c, s, params)
	if err != nil {
		return err
	}
	p.Printf("%s/#login=%s\n", address, t.Text)
	p.Note("token %s: this link logs in %d browser(s) of %s as %s, and is valid until %s", t.ID, params.Uses, params.User,
		describeRole(wanted.Role, wanted.Project), t.Expires.Format(time.RFC3339))
	return nil
}
