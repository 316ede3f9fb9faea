package projects

import (
	"strings"

	"warren.io/warren/apis/meta"
)

// mayBeDirectory is for a volume of release 0.2.6, which has no record of what it is for. It is false only for a name
// that no directory can have got, however that was shortened.
func mayBeDirectory(volume, stack string) bool {
	const unshortened = meta.MaxName - len("--3e3851b9")
	prefix := stack + "-dir-"
	return strings.HasPrefix(volume+"-", prefix[:min(len(prefix), unshortened)])
}
