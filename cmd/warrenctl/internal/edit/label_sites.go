package edit

import (
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"warren.io/warren/apis/meta"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/relaylogin"
	"warren.io/warren/cmd/warrenctl/internal/resource"
	"warren.io/warren/runtime/addons/sites/relay"
)

func isSiteKind(word string) bool { return word == "site" || word == "sites" }

// labelSites changes labels at the relay, so it also works for sites that are pending or silent.
func labelSites(p *ctl.Program, c *cli.Context) error {
	names, changes, err := splitMetadataChanges(c, "label")
	if err != nil {
		return err
	}
	if len(names) > 0 && isSiteKind(names[0]) {
		names = names[1:]
	}
	selects := slices.ContainsFunc(resource.SelectionFlags(), func(f cli.Flag) bool { return c.IsSet(f.Names()[0]) })
	if len(names) == 0 || len(changes) == 0 || selects {
		return ctl.WithHint(ctl.Usagef("name each site, and the labels"), "warrenctl label site NAME... KEY=VALUE")
	}
	login, office, err := p.Relay(p.ReadClientFlags(c))
	if err != nil {
		return err
	}
	var sites []relay.Site
	for _, name := range names {
		if kind, rest, ok := strings.Cut(name, "/"); ok && isSiteKind(kind) {
			name = rest
		}
		if why := meta.CheckName(name); why != "" {
			return ctl.Usagef("the name of a site %s", why)
		}
		site, err := office.Site(c.Context, name)
		if err != nil {
			return err
		}
		site.Name = name // the proof must not be for a name that the relay has chosen
		if !login.Secret.ProvesLabels(site) {
			p.Note("warning: dropping the labels of site/%s, which do not come from you or a colleague", name)
			site.Labels.Values = nil
		}
		if err := changeSiteLabels(&site, changes, c.Bool("overwrite")); err != nil {
			return err
		}
		sites = append(sites, site)
	}
	for _, site := range sites {
		if err := office.SetLabels(c.Context, site.Name, login.Secret.Label(site.Name, site.Labels.Values)); err != nil {
			return err
		}
		p.Printf("site/%s labelled\n", site.Name)
		if err := login.ChangeSiteNotes(site.Name, func(n *relaylogin.SiteNotes) { n.Labels = site.Labels.Values }); err != nil {
			p.Note("warning: cannot keep a note of these labels for warrenctl site adopt: %v", err)
		}
	}
	return nil
}

func changeSiteLabels(site *relay.Site, changes []metadataChange, overwrite bool) error {
	if err := applyMetadataChanges(&site.Labels.Values, changes, "site/"+site.Name, overwrite); err != nil {
		return err
	}
	var problems meta.Problems
	meta.CheckLabels(&problems, "labels", site.Labels.Values)
	if err := problems.Err(); err != nil {
		return ctl.Usagef("site/%s: %v", site.Name, err)
	}
	return nil
}
