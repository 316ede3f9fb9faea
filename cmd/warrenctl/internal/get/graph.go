package get

import (
	"strings"

	"github.com/urfave/cli/v2"

	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/printer"
)

// GraphCommand returns the verb graph.
func GraphCommand(p *ctl.Program) *cli.Command {
	return &cli.Command{
		Name: "graph", Usage: "show which controller reads and writes what",
		Description: "With -o dot, the output is input for Graphviz: warrenctl graph -o dot | dot -Tsvg > graph.svg",
		Flags:       []cli.Flag{&cli.StringFlag{Name: "output", Aliases: []string{"o"}, Value: "text", Usage: "text or dot"}},
		Action: func(c *cli.Context) error {
			form := c.String("output")
			if form != "text" && form != "dot" {
				return ctl.Usagef("unknown output %q; use text or dot", form)
			}
			s, err := p.Client(c)
			if err != nil {
				return err
			}
			lines, err := s.Graph(c.Context)
			if err != nil {
				return err
			}
			if form == "dot" {
				printDot(p, lines)
				return nil
			}
			t := printer.Table{{"CONTROLLER", "RUNS ON", "WORKS ON", "READS", "WRITES"}}
			for _, l := range lines {
				t = append(t, strings.Split(l, "\t"))
			}
			t.Print(p.Out)
			return nil
		},
	}
}

// printDot draws controllers as boxes between the kinds that they read and the kinds that they write.
func printDot(p *ctl.Program, lines []string) {
	p.Printf("digraph warren {\n  rankdir=LR;\n")
	for _, l := range lines {
		f := append(strings.Split(l, "\t"), "", "", "", "", "")
		name := f[0]
		p.Printf("  %q [shape=box, label=%q];\n", name, name+"\n"+f[1])
		for _, kind := range strings.Fields(f[3]) {
			p.Printf("  %q -> %q;\n", kind, name)
		}
		for _, path := range strings.Fields(f[4]) {
			if kind, field, _ := strings.Cut(path, "."); kind != "-" {
				p.Printf("  %q -> %q [label=%q];\n", name, kind, field)
			}
		}
	}
	p.Printf("}\n")
}
