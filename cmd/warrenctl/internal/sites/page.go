package sites

import (
	"net/url"
	"strings"

	"github.com/urfave/cli/v2"

	"warren.io/warren/cmd/warrenctl/internal/ctl"
)

// inviteToPage prints the one-time link for a published page that shows the sites of the relay.
func (o *office) inviteToPage(c *cli.Context, name string) error {
	host := strings.TrimSuffix(strings.TrimPrefix(c.String("page"), "https://"), "/")
	if page, err := url.Parse("https://" + host); err != nil || host == "" || page.Host != host {
		return ctl.Usagef("--page %q: expected the HOST or HOST:PORT of a page that is published with HTTPS", c.String("page"))
	}
	if c.Bool("admin") {
		return ctl.Usagef("a browser cannot administer the relay; use either --admin or --page")
	}
	if _, err := o.vouch(c.Context); err != nil {
		return err
	}
	token, err := o.relay.InviteLimited(c.Context, name)
	if err != nil {
		return err
	}
	o.Printf("https://%s/#login=%s\n", host, o.login.LinkToken(token))
	o.Note("The link logs in one browser, once, within 7 days. That replaces any other key of %s.", name)
	o.Note("Once it is used, give a role: warrenctl site grant %s viewer SITES", name)
	return nil
}
