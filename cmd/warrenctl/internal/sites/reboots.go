package sites

import (
	"slices"
	"time"

	"github.com/urfave/cli/v2"

	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/printer"
	"warren.io/warren/runtime/addons/sites/fleet"
	"warren.io/warren/runtime/addons/sites/relay"
)

func rebootsCommand(p *ctl.Program) *cli.Command {
	return &cli.Command{
		Name: "reboots", Usage: "show whether the relay has stopped the reboots of the sites, or resume them",
		Description: "Sites reboot in growing batches, which stop when one does not come back. See warrenctl help reboots",
		Flags:       append(outputFlags(), &cli.BoolFlag{Name: "resume", Usage: "go on after a stop, with one site at first"}),
		Action:      action(p, (*office).reboots),
	}
}

func (o *office) reboots(c *cli.Context) error {
	form := c.String("output")
	switch {
	case c.Args().Present():
		return ctl.Usagef("site reboots takes no arguments")
	case c.Bool("resume") && form != "":
		return ctl.Usagef("--resume takes no --output")
	case c.Bool("resume"):
		return o.resumeReboots(c)
	}
	state, err := o.relay.Reboots(c.Context)
	if err != nil {
		return err
	}
	if form != "" {
		return printer.Document(o.Program, form, state)
	}
	sites, err := o.relay.Sites(c.Context)
	if err != nil {
		return err
	}
	if stop := state.Stop; stop.IsInForce() {
		o.Printf("reboots are stopped since %s: %s\n", stop.Since.Format(time.RFC3339), stop.Cause())
		defer o.Note("Once the cause is mended: warrenctl site reboots --resume")
	} else {
		o.Printf("reboots are not stopped\n")
	}
	rows := printer.Table{{"SITE", "STATE", "WAITS FOR REBOOT"}}
	for _, s := range ctl.Collect(sites, fleet.StatusOf) {
		if text := s.DescribeReboots(o.Now()); text != "" {
			rows = append(rows, []string{s.Name, string(s.State), text})
		}
	}
	if len(rows) > 1 {
		rows.Print(o.Out)
	}
	return nil
}

func (o *office) resumeReboots(c *cli.Context) error {
	was, err := o.relay.ResumeReboots(c.Context)
	switch {
	case err != nil:
		return err
	case was.Stop.IsInForce():
		o.Printf("reboots resumed; the next batch is one site\n")
	default:
		o.Printf("reboots are not stopped\n")
	}
	return nil
}

// warnOfStoppedReboots also reminds those whose selection has no site that waits.
func (o *office) warnOfStoppedReboots(sites []relay.Site) {
	if slices.ContainsFunc(sites, relay.Site.HasRebootsStopped) {
		o.Note("The relay has stopped all reboots: warrenctl site reboots")
	}
}
