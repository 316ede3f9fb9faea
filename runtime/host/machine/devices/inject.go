package devices

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/opencontainers/runtime-spec/specs-go"

	"warren.io/warren/apis/meta"
)

// Inject adds devices to the specification of a container, with permission to use them. The program finds them in variables like
// WARREN_DEVICE_SERIAL, separated by commas.
func (p *Pool) Inject(ctx context.Context, s *specs.Spec, given []Device) error {
	targets, err := findTargets(s, given)
	if err != nil {
		return err
	}
	// The labels of a task are annotations, too, and must not choose a device.
	maps.DeleteFunc(s.Annotations, func(key, _ string) bool { return strings.HasPrefix(key, declaredPathAnnotation) })
	// A privileged task has the machine's own device at such a path.
	s.Linux.Devices = slices.DeleteFunc(s.Linux.Devices, func(node specs.LinuxDevice) bool {
		return overlapsAny(node.Path, targets)
	})
	variables, named := map[string][]string{}, []string{}
	var classes []string
	for i, d := range given {
		if len(variables[d.Class]) == 0 {
			classes = append(classes, d.Class)
		}
		if d.Path == "" {
			variables[d.Class] = append(variables[d.Class], d.ID)
			named = append(named, d.ID)
			continue
		}
		paths := pathsOf(d.Path, targets[i], targets)
		variables[d.Class] = append(variables[d.Class], paths[0])
		if targets[i] != "" {
			meta.SetEntry(&s.Annotations, declaredPathAnnotation+d.Class, d.Path)
		}
		nodes, err := nodesAt(ctx, d.ID, paths, s.Process.User)
		if err != nil {
			return fmt.Errorf("add device %s: %w", d.Path, err)
		}
		for _, node := range nodes {
			s.Linux.Devices = append(s.Linux.Devices, node)
			s.Linux.Resources.Devices = append(s.Linux.Resources.Devices, ruleFor(node, "rwm"))
		}
	}
	if len(named) > 0 {
		if _, err := p.specs().InjectDevices(s, named...); err != nil {
			return fmt.Errorf("add devices of CDI: %w", err)
		}
	}
	for _, class := range classes {
		s.Process.Env = append(s.Process.Env, variable(class)+"="+strings.Join(variables[class], ","))
	}
	return nil
}

func variable(class string) string {
	return "WARREN_DEVICE_" + strings.Map(func(r rune) rune {
		if r >= 'A' && r <= 'Z' || r >= '0' && r <= '9' {
			return r
		}
		return '_'
	}, strings.ToUpper(class))
}
