package get

import (
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"warren.io/warren/apis/rpc"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/resource"
)

// AuditCommand returns the verb audit.
func AuditCommand(p *ctl.Program) *cli.Command {
	return &cli.Command{
		Name: "audit", Usage: "show who changed what, oldest first",
		Description: "Lists changes, commands such as exec and cp, and refusals, from the log in DATA_DIR/audit. The log contains no values.",
		Flags: []cli.Flag{
			&cli.StringFlag{Name: "for", Usage: "only changes of KIND/NAME, which may have been deleted"},
			&cli.IntFlag{Name: "tail", Value: -1, Usage: "show only the last N entries (default all)"},
			&cli.BoolFlag{Name: "follow", Aliases: []string{"f"}, Usage: "keep printing new entries"},
		},
		Action: func(c *cli.Context) error {
			q := rpc.AuditQuery{Tail: c.Int("tail"), Follow: c.Bool("follow")}
			if c.Args().Present() {
				return ctl.WithHint(ctl.Usagef("unexpected argument %q", c.Args().First()), "warrenctl audit --for KIND/NAME")
			}
			word := c.String("for")
			if image, ok := strings.CutPrefix(word, "image/"); ok {
				q.Key = "Image/" + image
			} else if word != "" {
				key, err := resource.CatalogOf(p, c).KeyOf(word)
				if err != nil {
					return err
				}
				q.Key = key.String()
			}
			s, err := p.Client(c)
			if err != nil {
				return err
			}
			none := true
			err = s.Audit(c.Context, q, func(x rpc.Change) error {
				none = false
				printAuditEntry(p, x)
				return nil
			})
			if err == nil && none {
				p.Note("no changes")
			}
			return err
		},
	}
}

// printAuditEntry prints one line: time, author, change and revision.
func printAuditEntry(p *ctl.Program, x rpc.Change) {
	kind, name, _ := strings.Cut(x.Key, "/")
	what := ctl.RefName(kind, name) + ctl.When(len(x.Fields) > 0, ": "+strings.Join(x.Fields, ", "))
	at := "revision " + ctl.CountOrEmpty(x.Revision)
	if x.Revision == 0 {
		at = "outcome unknown"
	}
	p.Printf("%s\n", ctl.Sanitize(x.Time.UTC().Format(time.RFC3339)+"  "+x.Author+" "+x.Verb+" "+what+" ("+at+")"))
}
