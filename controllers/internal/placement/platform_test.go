package placement

import (
	"strings"
	"testing"

	v1 "warren.io/warren/apis/v1"
)

func TestFits(t *testing.T) {
	node := func(arch, platforms string) *v1.Node {
		return &v1.Node{Status: v1.NodeStatus{OS: "linux", Arch: arch, Platforms: strings.Fields(platforms)}}
	}
	atom, earlier := node("amd64", "linux/amd64 linux/amd64/v2 linux/386"), node("amd64", "")
	pi, graviton := node("arm64", "linux/arm64 linux/arm/v8 linux/arm/v7 linux/arm/v6 linux/arm/v5"), node("arm64", "linux/arm64")
	for _, c := range []struct {
		node                    *v1.Node
		wanted, image, mismatch string
	}{
		{atom, "", "", ""},
		{atom, "", "linux/386", ""},
		{atom, "", "linux/amd64/v2", ""},
		{atom, "", "linux/amd64/v3", "can run only linux/amd64, linux/amd64/v2, linux/386, and the image is made for linux/amd64/v3"},
		{atom, "", "linux/arm64", "is linux/amd64, and the image is made for linux/arm64"},
		{atom, "linux/386", "linux/386 linux/amd64", ""},
		{atom, "linux/386", "linux/amd64", "can run linux/386, but the image is made for linux/amd64"},
		{earlier, "", "linux/386", ""},
		{earlier, "", "linux/amd64/v2", "can run only linux/amd64, linux/386, and the image is made for linux/amd64/v2"},
		{pi, "", "linux/arm/v7", ""},
		{pi, "linux/arm/v7", "", ""},
		{pi, "linux/arm/v7", "linux/arm/v6 linux/arm64", ""},
		{graviton, "", "linux/arm64/v8", ""},
		{graviton, "", "linux/arm/v7", "can run only linux/arm64, and the image is made for linux/arm/v7"},
		{graviton, "linux/arm/v7", "", "cannot run linux/arm/v7, only linux/arm64"},
	} {
		var task v1.Task
		task.Spec.Platform, task.Spec.Platforms = c.wanted, strings.Fields(c.image)
		got := ""
		if !FitsPlatform(&task, c.node) {
			got = PlatformMismatch(&task, c.node)
		}
		if got != c.mismatch {
			t.Errorf("%q of %q on %q: mismatch = %q, want %q", c.wanted, c.image, c.node.Status.Platforms, got, c.mismatch)
		}
	}
}
