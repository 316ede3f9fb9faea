package apply

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/urfave/cli/v2"

	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/printer"
)

// ConvertCommand returns the verb convert.
func ConvertCommand(p *ctl.Program) *cli.Command {
	return &cli.Command{
		Name: "convert", Usage: "convert Compose files and Kubernetes manifests to Warren manifests", ArgsUsage: "-f FILE|DIR|- ...",
		Description: "apply reads these files directly. Convert them to use features that Compose lacks: warrenctl help compose",
		Flags: slices.Concat(ctl.FileFlags(), ctl.KustomizeFlags(), ctl.ComposeFlags(), []cli.Flag{
			&cli.StringFlag{Name: "set", Usage: "name of the project (default: from the files or their directory)"},
			&cli.StringFlag{Name: "output", Aliases: []string{"o"}, Usage: "yaml or json"}}),
		Action: func(c *cli.Context) error {
			form := cmp.Or(c.String("output"), "yaml")
			if form != "yaml" && form != "json" {
				return ctl.Usagef("unknown output %q; use yaml or json", form)
			}
			read, err := ctl.Load(p, c)
			if err == nil && !read.Converted {
				err = ctl.Usagef("these are already Warren manifests; convert reads Compose files and Kubernetes manifests")
			}
			if err != nil {
				return err
			}
			if images := read.Images(); len(images) > 0 {
				return ctl.WithHint(fmt.Errorf("the directory of %s is too large for a manifest", images[0].Tag),
					"a named volume in its place, and warrenctl volume import")
			}
			printNotes(p, read)
			return printer.Objects(p, form, read.Objects(), false)
		},
	}
}
