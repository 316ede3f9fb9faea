package get

import (
	"errors"
	"fmt"
	"strings"

	"github.com/urfave/cli/v2"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/resource"
	"warren.io/warren/runtime/store"
)

// WhyCommand returns the verb why.
func WhyCommand(p *ctl.Program) *cli.Command {
	return &cli.Command{
		Name: "why", Usage: "explain why a service, node or other resource is as it is", ArgsUsage: "KIND/NAME",
		Description: "The first line is the cause. Deleted tasks and services are explained in full if they were deleted since warren started, and otherwise briefly, as\n" +
			"long as their events exist. The kind can be omitted.\n" +
			"KIND is one of " + explainedKinds() + ", or a kind of your own.\nThe directory of --manifests is set/manifests.",
		Action: func(c *cli.Context) error {
			if words := c.Args().Slice(); len(words) == 1 && resource.IsName(words[0]) {
				return whyByName(p, c, words[0])
			}
			kind, keys, err := resource.CatalogOf(p, c).KeysOf(c.Args().Slice())
			switch {
			case err != nil:
				return err
			case len(keys) == 0 && kind != nil:
				return ctl.Usagef("name one of the %s", kind.Plural)
			case len(keys) == 0:
				return ctl.WithHint(ctl.Usagef("missing name"), "warrenctl why service/NAME")
			}
			for _, key := range keys {
				if !resource.IsExplained(key.Kind) {
					err := ctl.Usagef("why does not explain the kind %s; use one of %s", strings.ToLower(key.Kind), explainedKinds())
					return ctl.WithHint(err, "%s", resource.WhyHint(key))
				}
			}
			return runWhy(p, c, keys)
		},
	}
}

func explainedKinds() string {
	return strings.ToLower(ctl.CommaList(kindsByPrecedence(), resource.NameOfKind))
}

// kindsByPrecedence returns the built-in kinds that why knows, in the order in which a name without a kind is looked up.
func kindsByPrecedence() (all []*meta.Kind) {
	for _, d := range descriptors {
		if resource.IsExplained(d.Name) && d.Kind != v1.CustomResourceKind {
			all = append(all, d.Kind)
		}
	}
	return all
}

// whyByName tries each kind that why knows.
func whyByName(p *ctl.Program, c *cli.Context, name string) error {
	for _, k := range kindsByPrecedence() {
		if err := runWhy(p, c, []meta.Key{{Kind: k.Name, Name: name}}); !errors.Is(err, store.ErrNotFound) {
			return err
		}
	}
	if found := resource.CustomNamed(c.Context, p.Conn, name); len(found) > 0 {
		return runWhy(p, c, ctl.Collect(found, meta.Object.Key))
	}
	return ctl.WithHint(fmt.Errorf("there is no service, task, node or source %q", name), "warrenctl get all")
}

func runWhy(p *ctl.Program, c *cli.Context, keys []meta.Key) error {
	s, err := p.Client(c)
	if err != nil {
		return err
	}
	var missing []error
	for i, key := range keys {
		lines, err := s.Why(c.Context, key)
		switch {
		case errors.Is(err, store.ErrNotFound):
			missing = append(missing, ctl.ObjectError(key, err))
			continue
		case err != nil:
			return fmt.Errorf("why %s: %w", ctl.RefName(key.Kind, key.Name), err)
		case i > 0:
			p.Printf("\n")
		}
		for _, l := range lines {
			p.Printf("%s\n", l)
		}
	}
	return errors.Join(missing...)
}
