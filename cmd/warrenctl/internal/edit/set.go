package edit

import (
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/resource"
	"warren.io/warren/cmd/warrenctl/internal/write"
)

// SetCommand returns the verb set.
func SetCommand(p *ctl.Program) *cli.Command {
	const names = "KIND/NAME... | KIND NAME... | KIND -l SELECTOR|--all"
	return &cli.Command{
		Name: "set", Usage: "change the images or variables of services and cronjobs", ArgsUsage: "image|env KIND/NAME ...",
		Description: "This does not wait for the update; use warrenctl rollout status.",
		Subcommands: []*cli.Command{
			{Name: "image", Usage: "change images", ArgsUsage: names + " CONTAINER=IMAGE...", Action: p.Action(runSetImage),
				Description: "CONTAINER is a sidecar, an init container, or * for all. The main container has the name of the object or of its image;\n" +
					"if it is the only container, any name selects it.",
				Flags: append(resource.SelectionFlags(), write.Flags()...)},
			{Name: "env", Usage: "set, remove or list variables", ArgsUsage: names + " NAME=VALUE... NAME-...", Action: p.Action(runSetEnv),
				Description: "NAME- removes a variable. Anyone who can read the object sees its values, so take passwords from a secret with --from.",
				Flags:       slices.Concat(resource.SelectionFlags(), envFlags(), write.Flags())},
		},
	}
}

// workloadSelection parses names of objects that have tasks. A name alone means a service.
func workloadSelection(c *cli.Context, names []string, example string) (*resource.Selection, error) {
	if len(names) > 0 && resource.IsName(names[0]) {
		names = append([]string{v1.ServiceKind.Plural}, names...)
	}
	x, err := resource.ParseSelection(c, names, example)
	if err != nil {
		return nil, err
	}
	for _, k := range x.Kinds() {
		if v1.TemplateOf(k.New()) == nil {
			return nil, ctl.WithHint(ctl.Usagef("%s have no task template; use a service or a cronjob", k.Plural), "%s", example)
		}
	}
	return x, nil
}

// container has the fields that set changes.
type container struct {
	name    string // "" for the main one
	image   *string
	env     *v1.Env
	envFrom *[]v1.EnvSource
}

// containersOf returns the containers that a name means.
func containersOf(o meta.Object, name string) ([]container, error) {
	t := v1.TemplateOf(o)
	all := []container{{"", &t.Image, &t.Env, &t.EnvFrom}}
	for _, list := range [][]v1.Container{t.InitContainers, t.Sidecars} {
		for i := range list {
			all = append(all, container{list[i].Name, &list[i].Image, &list[i].Env, &list[i].EnvFrom})
		}
	}
	ofImage, _, _ := strings.Cut(path.Base(strings.SplitN(t.Image, "@", 2)[0]), ":")
	switch i := slices.IndexFunc(all, func(c container) bool { return c.name == name }); {
	case name == "*":
		return all, nil
	case i >= 0:
		return all[i : i+1], nil
	case len(all) == 1 || name == o.Key().Name || name == ofImage:
		return all[:1], nil
	}
	return nil, fmt.Errorf("%s has no container %s; its main one is %s, and the others are %s", ctl.RefName(o.Key().Kind, o.Key().Name), name,
		o.Key().Name, strings.Join(t.ContainerNames(), ", "))
}

func runSetImage(p *ctl.Program, c *cli.Context) error {
	const example = "warrenctl set image service/web web=IMAGE"
	names := slices.DeleteFunc(c.Args().Slice(), func(w string) bool { return strings.Contains(w, "=") })
	pairs := slices.DeleteFunc(c.Args().Slice(), func(w string) bool { return !strings.Contains(w, "=") })
	if len(pairs) == 0 || slices.ContainsFunc(pairs, func(w string) bool { return w[0] == '=' || strings.HasSuffix(w, "=") }) {
		return ctl.WithHint(ctl.Usagef("set image needs CONTAINER=IMAGE"), "%s", example)
	}
	x, err := workloadSelection(c, names, example)
	if err != nil {
		return err
	}
	return changeSelection(p, c, x, "image updated", func(o meta.Object) error {
		images := map[*string]string{}
		for _, pair := range pairs {
			name, image, _ := strings.Cut(pair, "=")
			all, err := containersOf(o, name)
			if err != nil {
				return err
			}
			for _, one := range all {
				if _, twice := images[one.image]; twice {
					return ctl.Usagef("%s: that container of %s is named twice", pair, ctl.RefName(o.Key().Kind, o.Key().Name))
				}
				if *one.image != "" || name != "*" { // one without an image follows the main container
					images[one.image] = image
				}
			}
		}
		for field, image := range images {
			*field = image
		}
		return nil
	})
}
