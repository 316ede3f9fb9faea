package compose

import (
	"strings"

	"github.com/urfave/cli/v2"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/runtime/manifest/sops"
)

func configCommand(action toAction) *cli.Command {
	return &cli.Command{Name: "config", Usage: "print the merged files, with their variables filled in", ArgsUsage: "[SERVICE...]",
		Description: "It needs no cluster, and decrypts nothing: an encrypted value is shown by its name and file.\n" +
			"It checks what docker compose checks. warrenctl validate also says what Warren would refuse.",
		Action: action((*call).config),
		Flags: []cli.Flag{
			&cli.BoolFlag{Name: "quiet", Aliases: []string{"q"}, Usage: "only check the files"},
			&cli.StringFlag{Name: "format", Value: "yaml", Usage: "yaml or json"},
			&cli.BoolFlag{Name: "services", Usage: "print only the names of the services"},
			&cli.BoolFlag{Name: "volumes", Usage: "print only the names of the volumes"},
			&cli.BoolFlag{Name: "profiles", Usage: "print only the names of the profiles"},
			&cli.BoolFlag{Name: "images", Usage: "print only the names of the images"},
		}}
}

func (x *call) config() error {
	if format := x.c.String("format"); format != "yaml" && format != "json" {
		return ctl.Usagef("--format %s: use yaml or json", format)
	}
	closed := sops.WithoutKeys()
	read, services, err := x.selected(closed, true)
	if err != nil {
		return err
	}
	model, err := read.Project.Model(x.c.Args().Slice())
	if err != nil {
		return err
	}
	var names []string
	switch {
	case x.c.Bool("services"):
		names = meta.SortedKeys(model.Services)
	case x.c.Bool("volumes"):
		names = meta.SortedKeys(model.Volumes)
	case x.c.Bool("profiles"):
		names = model.AllServices().GetProfiles()
	case x.c.Bool("images"):
		names = ctl.Collect(services, func(svc *v1.Service) string { return closed.Describe(svc.Spec.Image) })
	default:
		if err := read.Project.ResolveFiles(model); err != nil || x.c.Bool("quiet") {
			return err
		}
		marshal := model.MarshalYAML
		if x.c.String("format") == "json" {
			marshal = model.MarshalJSON
		}
		text, err := marshal()
		if err != nil {
			return err
		}
		escaped := strings.ReplaceAll(strings.TrimSuffix(string(text), "\n"), "$", "$$") // so that it reads back the same
		x.p.Printf("%s\n", closed.Describe(escaped))
	}
	x.printSorted(names)
	return nil
}
