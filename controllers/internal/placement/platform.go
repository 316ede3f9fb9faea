package placement

import (
	"fmt"
	"slices"
	"strings"

	v1 "warren.io/warren/apis/v1"
)

// This file matches the image of a task with nodes.

// FitsPlatform reports whether a node can run the image of a task. While the image's platforms are unknown, only the platform of
// the template counts.
func FitsPlatform(t *v1.Task, n *v1.Node) bool {
	if len(t.Spec.Platforms) == 0 && t.Spec.Platform == "" {
		return true
	}
	usable := v1.UsablePlatforms(n.Status.RunnablePlatforms(), t.Spec.Platform)
	isUsable := func(have string) bool {
		if variants := v1.PlatformVariants(have); len(variants) > 0 {
			have = variants[0] // its usual spelling
		}
		return slices.Contains(usable, have)
	}
	return len(usable) > 0 && (len(t.Spec.Platforms) == 0 || slices.ContainsFunc(t.Spec.Platforms, isUsable))
}

// PlatformMismatch says why a task does not fit a node, in words that follow the node's name.
func PlatformMismatch(t *v1.Task, n *v1.Node) string {
	runnable, native := n.Status.RunnablePlatforms(), n.Status.OS+"/"+n.Status.Arch
	madeFor := strings.Join(t.Spec.Platforms, ", ")
	isRelated := func(have string) bool { // so that the architecture alone would not explain it
		return strings.HasPrefix(have, native) || have == "linux/386" && n.Status.Arch == "amd64" ||
			strings.HasPrefix(have, "linux/arm/") && n.Status.Arch == "arm64"
	}
	switch wanted := t.Spec.Platform; {
	case len(v1.UsablePlatforms(runnable, wanted)) == 0:
		return fmt.Sprintf("cannot run %s, only %s", wanted, strings.Join(runnable, ", "))
	case wanted != "":
		return fmt.Sprintf("can run %s, but the image is made for %s", wanted, madeFor)
	case slices.ContainsFunc(t.Spec.Platforms, isRelated):
		return fmt.Sprintf("can run only %s, and the image is made for %s", strings.Join(runnable, ", "), madeFor)
	}
	return fmt.Sprintf("is %s, and the image is made for %s", native, madeFor)
}
