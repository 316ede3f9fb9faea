package main

import (
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/addons/sites"
)

func siteAlertFlags() []cli.Flag {
	return []cli.Flag{
		&cli.StringFlag{Name: "notify-dir",
			Usage: "post silent sites to the webhook in the file url of this `DIR`; see warrenctl help sites"},
		&cli.StringFlag{Name: "notify-format", Value: string(v1.FormatJSON), Usage: "JSON or Slack"},
		&cli.DurationFlag{Name: "notify-delay", Value: 2 * time.Minute,
			Usage: "how long a site must be silent, or back, before that is posted"},
	}
}

func readSiteAlerts(c *cli.Context) (sites.SiteAlerts, error) {
	formats := map[string]v1.NotificationFormat{"json": v1.FormatJSON, "slack": v1.FormatSlack}
	alerts := sites.SiteAlerts{
		Dir: c.String("notify-dir"), Format: formats[strings.ToLower(c.String("notify-format"))],
		Delay: c.Duration("notify-delay"),
	}
	switch {
	case strings.Contains(alerts.Dir, "://"):
		return alerts, usagef("--notify-dir takes a directory; put the address into the file url there")
	case alerts.Format == "":
		return alerts, usagef("--notify-format %q: use JSON or Slack", c.String("notify-format"))
	case alerts.Delay < time.Second:
		return alerts, usagef("--notify-delay must be 1s or more")
	}
	return alerts, nil
}
