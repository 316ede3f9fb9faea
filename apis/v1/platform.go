package v1

import (
	"slices"

	"warren.io/warren/apis/meta"
)

// platformFamilies are the platforms that a template may ask for. In each family, a processor that runs one also runs
// those after it.
var platformFamilies = [][]string{
	{"linux/amd64/v4", "linux/amd64/v3", "linux/amd64/v2", "linux/amd64"},
	{"linux/386"},
	{"linux/arm64"},
	{"linux/arm/v8", "linux/arm/v7", "linux/arm/v6", "linux/arm/v5"},
}

// platformAliases are other common spellings.
var platformAliases = map[string]string{"linux/amd64/v1": "linux/amd64", "linux/arm64/v8": "linux/arm64", "linux/arm": "linux/arm/v7"}

// PlatformVariants returns the platforms of images that satisfy the platform of a template: that itself, and then its
// lower levels. It returns nil for an unknown platform.
func PlatformVariants(platform string) []string {
	if usual, ok := platformAliases[platform]; ok {
		platform = usual
	}
	for _, family := range platformFamilies {
		if i := slices.Index(family, platform); i >= 0 {
			return slices.Clone(family[i:])
		}
	}
	return nil
}

// RunnablePlatforms returns the platforms of the images that a node can run. If it reports none, they are those that
// run on every processor of its architecture.
func (s *NodeStatus) RunnablePlatforms() []string {
	switch native := s.OS + "/" + s.Arch; {
	case len(s.Platforms) > 0:
		return s.Platforms
	case s.Arch == "amd64":
		return []string{native, s.OS + "/386"}
	case s.Arch == "arm":
		return PlatformVariants(native)
	default:
		return []string{native}
	}
}

// UsablePlatforms returns the platforms of which an image needs one to run on a machine, the best first. runnable are
// those of the machine, and wanted is the platform of the template, or "". The scheduler and the nodes share this rule.
func UsablePlatforms(runnable []string, wanted string) []string {
	if wanted == "" {
		return runnable
	}
	variants := PlatformVariants(wanted)
	if len(variants) == 0 || !slices.Contains(runnable, variants[0]) {
		return nil
	}
	return variants
}

func checkPlatform(p *meta.Problems, at, platform string) {
	if platform != "" && PlatformVariants(platform) == nil {
		p.Add(at, "%s", notAllowed(platform, slices.Concat(platformFamilies...)))
	}
}
