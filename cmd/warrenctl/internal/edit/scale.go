package edit

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/urfave/cli/v2"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/resource"
)

// scaleRequest holds the requested number of tasks, per service or for all.
type scaleRequest struct {
	*resource.Selection
	replicas map[meta.Key]int
	others   int // for services without a number of their own; -1 if not set
}

// ScaleCommand returns the verb scale.
func ScaleCommand(p *ctl.Program) *cli.Command {
	return &cli.Command{
		Name: "scale", Usage: "set the number of tasks of services, all or none",
		ArgsUsage: "service/NAME=N... | service/NAME... --replicas N | services -l SELECTOR|--all --replicas N",
		Flags:     append(resource.SelectionFlags(), &cli.IntFlag{Name: "replicas", Value: -1, Usage: "number of tasks for services without =N"}),
		Action: func(c *cli.Context) error {
			x, err := parseScale(resource.CatalogOf(p, c), c)
			if err != nil {
				return err
			}
			s, keys, err := x.Resolve(p, c)
			if err != nil {
				return err
			}
			return resource.Modify(p, c.Context, s, keys, func(o meta.Object) (string, error) {
				return x.scale(o.(*v1.Service))
			})
		},
	}
}

func parseScale(catalog resource.Catalog, c *cli.Context) (*scaleRequest, error) {
	x := &scaleRequest{replicas: map[meta.Key]int{}, others: c.Int("replicas")}
	var names, numbers []string
	for _, word := range c.Args().Slice() {
		name, number, _ := strings.Cut(word, "=")
		names, numbers = append(names, name), append(numbers, number)
	}
	var err error
	if x.Selection, err = resource.ParseSelectionIn(catalog, c, names, "warrenctl scale service/NAME=3"); err != nil {
		return nil, err
	}
	kinds := ctl.Collect(x.Keys, func(key meta.Key) string { return key.Unwrap().Kind })
	for _, kind := range append(kinds, ctl.Collect(x.Kinds(), resource.NameOfKind)...) {
		if kind != v1.ServiceKind.Name {
			return nil, ctl.WithHint(ctl.Usagef("a %s cannot be scaled; use a service", strings.ToLower(kind)), "warrenctl scale service/NAME=3")
		}
	}
	numbers = numbers[len(numbers)-len(x.Keys):] // skip the kind, if the first word is one
	for i, key := range x.Keys {
		if numbers[i] == "" {
			continue
		}
		if x.replicas[key], err = strconv.Atoi(numbers[i]); err != nil || x.replicas[key] < 0 {
			return nil, ctl.Usagef("invalid number of tasks %q", numbers[i])
		}
	}
	return x, x.checkComplete(names)
}

// checkComplete returns an error if a service has no number.
func (x *scaleRequest) checkComplete(names []string) error {
	if x.others >= 0 {
		return nil
	}
	for _, key := range x.Keys {
		if _, ok := x.replicas[key]; !ok {
			name := ctl.RefName(key.Kind, key.Name)
			return ctl.WithHint(ctl.Usagef("missing number of tasks for %s", name), "warrenctl scale %s=3", name)
		}
	}
	if len(x.Keys) == 0 {
		return ctl.WithHint(ctl.Usagef("missing number of tasks for %s", names[0]), "--replicas 3")
	}
	return nil
}

// scale sets the number of tasks. If a service is named several times, the last number applies.
func (x *scaleRequest) scale(s *v1.Service) (string, error) {
	n, ok := x.replicas[s.Key()]
	if !ok {
		n = x.others
	}
	if s.Spec.Mode == v1.Global {
		return scaleGlobal(s, n)
	}
	s.Spec.Replicas = &n
	return fmt.Sprintf("scaled to %d", n), nil
}

// scaleGlobal stops a global service, or starts it again.
func scaleGlobal(s *v1.Service, n int) (string, error) {
	switch n {
	case 0:
		s.Spec.Replicas = &n
		return "stopped", nil
	case 1:
		s.Spec.Replicas = nil
		return "started", nil
	}
	return "", fmt.Errorf("%s runs one task on every node and cannot be scaled; 0 stops it, and 1 starts it again",
		ctl.RefName(s.Kind, s.Metadata.Name))
}
