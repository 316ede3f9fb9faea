package warrenctl

import (
	"fmt"
	"strings"

	"github.com/urfave/cli/v2"
)

// verbGroup is a heading in the help, and its verbs.
type verbGroup struct {
	title string
	verbs []*cli.Command
}

func groupsOf(app *cli.App) (all []*verbGroup) {
	for _, c := range app.Commands {
		if len(all) == 0 || all[len(all)-1].title != c.Category {
			all = append(all, &verbGroup{title: c.Category})
		}
		last := all[len(all)-1]
		last.verbs = append(last.verbs, c)
	}
	return all
}

func (g *verbGroup) describe() string {
	text := strings.ToUpper(g.title) + "\n"
	for _, c := range g.verbs {
		text += fmt.Sprintf("  %-12s %s\n", c.Name, c.Usage)
	}
	return text
}

// overviewText returns the first help, which fits a screen of 80 by 24.
func overviewText(app *cli.App) string {
	text := "USAGE  warrenctl VERB [KIND[/NAME]] [FLAGS]\nNew to Warren? Read: warrenctl help start\n\n"
	groups := groupsOf(app)
	text += groups[0].describe() + "MORE VERBS\n"
	for _, g := range groups[1:] {
		text += fmt.Sprintf("  %-12s", g.title+":")
		for _, c := range g.verbs {
			text += " " + c.Name
		}
		text += "\n"
	}
	return text + "\nwarrenctl help topics lists the manual, and warrenctl help verbs all verbs.\n" +
		"warrenctl help WORD shows a verb or a topic, or else searches for the word.\n"
}

// verbsText describes all verbs, and the flags that they share.
func verbsText(app *cli.App) string {
	text := ""
	for _, g := range groupsOf(app) {
		text += g.describe() + "\n"
	}
	text += "GLOBAL FLAGS\n"
	for _, f := range app.Flags {
		text += "  " + describeFlag(f.(cli.DocGenerationFlag)) + "\n"
	}
	return text
}
