package images

import (
	"fmt"
	"runtime"
	"sync"

	"github.com/containerd/platforms"
	"github.com/klauspost/cpuid/v2"

	v1 "warren.io/warren/apis/v1"
)

// This file finds out which images the processor and the kernel of this machine can run.

// RunnablePlatforms returns the platforms of these images. Of an image with several, the machine runs the first.
var RunnablePlatforms = sync.OnceValue(func() []string {
	if runtime.GOARCH == "arm" {
		return v1.PlatformVariants(platforms.DefaultString())
	}
	return platformsOf(runtime.GOARCH, cpuid.CPU.X64Level(), runs32Bit(runtime.GOARCH))
})

// platformsOf puts the plain architecture before its higher levels. So all nodes of an architecture run the same variant
// of an image, which they can get from each other, and an upgrade of Warren or of the processor needs no download.
func platformsOf(arch string, level int, runs32Bit bool) []string {
	all := []string{"linux/" + arch}
	for l := 2; arch == "amd64" && l <= level; l++ {
		all = append(all, fmt.Sprintf("linux/amd64/v%d", l))
	}
	switch {
	case runs32Bit && arch == "amd64":
		all = append(all, "linux/386")
	case runs32Bit && arch == "arm64":
		all = append(all, v1.PlatformVariants("linux/arm/v8")...)
	}
	return all
}
