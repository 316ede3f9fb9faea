package cluster

import (
	"slices"

	"github.com/urfave/cli/v2"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/runtime/addons/sites/relay"
)

// noteEnrollmentTokens covers the token in the configuration of a box, of which only the site's relay has a record.
// The relay does not know which box is which node, so this names the tokens of all boxes of the site.
func noteEnrollmentTokens(p *ctl.Program, c *cli.Context, relay *v1.Relay) {
	boxes := installedBoxes(p, c, relay)
	var valid []string
	isUnknown := len(boxes) == 0
	for _, box := range boxes {
		isUnknown = isUnknown || box.Token == ""
		if box.Token != "" && !box.TokenRevoked && !slices.Contains(valid, box.Token) {
			valid = append(valid, box.Token)
			p.Note("warning: a box of this site has the enrollment token %s on its disk, which is still valid; "+
				"revoke it with: warrenctl site token %[1]s --revoke", ctl.Sanitize(box.Token))
		}
	}
	if isUnknown {
		p.Note("if the machine came from a fleet's image, its disk has an enrollment token; see: warrenctl site tokens")
	}
}

// installedBoxes returns none unless the user can ask the site's relay.
func installedBoxes(p *ctl.Program, c *cli.Context, r *v1.Relay) []relay.Installation {
	login, relay, err := p.Relay(p.ReadClientFlags(c))
	if err != nil || login.Fingerprint != r.Spec.Fingerprint {
		return nil
	}
	all, err := relay.Installations(c.Context)
	if err != nil {
		return nil
	}
	return all.OfSite(r.Spec.Site)
}
