package sites

import (
	"context"
	"fmt"

	"github.com/urfave/cli/v2"

	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/runtime/addons/sites/fleet"
	"warren.io/warren/runtime/addons/sites/relay"
)

// warnOfReturnedBoxes names the replaced boxes that may have the last sales of their sites.
func (o *office) warnOfReturnedBoxes(sites []fleet.Status) {
	for _, s := range sites {
		for _, line := range s.DescribeReturnedBoxes() {
			o.Note("warning: site %s: %s", s.Name, line)
		}
	}
}

// describeReturnedBoxes says what the replaced boxes of a site have, for a user who is about to remove it.
func describeReturnedBoxes(site relay.Site) (lines []string) {
	for _, line := range fleet.StatusOf(site).DescribeReturnedBoxes() {
		lines = append(lines, fmt.Sprintf("an old box of site %s is not wiped, and keeps its secrets: %s", site.Name, line))
	}
	return lines
}

// warnOfRemoval names the returned boxes of a site for the last time.
func (o *office) warnOfRemoval(ctx context.Context, name string) {
	site, err := o.relay.Site(ctx, name)
	if err != nil { // the removal reports that
		return
	}
	for _, line := range describeReturnedBoxes(site) {
		o.Note("warning: %s; removing the site ends this notice, too", ctl.Sanitize(line))
	}
}

func (o *office) dismissReturnedBoxes(c *cli.Context) error {
	if c.NArg() != 1 || c.IsSet("from") || c.IsSet("dry-run") {
		return ctl.Usagef("site replace --dismiss takes only SITE")
	}
	name := c.Args().First()
	if err := checkSiteName(name); err != nil {
		return err
	}
	site, err := o.relay.Site(c.Context, name)
	if err != nil {
		return err
	}
	if err := o.relay.DismissReturnedBoxes(c.Context, name); err != nil {
		return err
	}
	if len(site.ReturnedBoxes) == 0 {
		o.Printf("site/%s has no notice of a replaced box\n", name)
		return nil
	}
	o.Printf("site/%s: the notice of its replaced box is dismissed\n", name)
	return nil
}
