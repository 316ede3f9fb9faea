package build

import (
	"fmt"
	"slices"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/runtime/compose"
)

// platformsFor returns what each node would run that may get a task with the image of a build.
func platformsFor(b compose.Build, services []*v1.Service, nodes []*v1.Node) (platforms []string, _ error) {
	isUnlisted := func(platform string) bool {
		is := func(listed string) bool {
			return slices.Index(v1.PlatformVariants(listed), platform) == 0 || listed == platform
		}
		return len(b.Platforms) > 0 && !slices.ContainsFunc(b.Platforms, is)
	}
	for _, svc := range services {
		constraints := svc.Spec.Placement.ParseConstraints()
		for _, n := range nodes {
			usable := slices.DeleteFunc(slices.Clone(v1.UsablePlatforms(n.Status.RunnablePlatforms(), svc.Spec.Platform)), isUnlisted)
			mayRun := n.Status.Arch != "" && len(usable) > 0 && constraints.FirstUnmet(n) == ""
			if mayRun && Uses(svc, b) {
				platforms = append(platforms, usable[0])
			}
		}
	}
	if len(platforms) == 0 {
		return nil, ctl.WithHint(fmt.Errorf("cannot build %s: no node fits the platform, build.platforms and placement of %s", b.Image, b.Service),
			"warrenctl get nodes -o wide")
	}
	slices.Sort(platforms)
	return slices.Compact(platforms), nil
}

// Uses reports whether a service runs the image of a build.
func Uses(svc *v1.Service, b compose.Build) bool {
	return v1.ImageName(svc.Spec.Image) == v1.ImageName(b.Image)
}
