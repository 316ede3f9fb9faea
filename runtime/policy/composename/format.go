package composename

import (
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

// Releases up to 0.2.6 recorded no Origin. No migration can add one: only the Compose file knows it, and the data that
// deleted volumes have left on nodes lacks it as well. The next apply records it. Until then, what follows errs on the
// side that deletes and starts nothing.

// MayBeDirectory reports whether a volume without a record may stand for a directory of its stack. It is false only for
// a name that no directory can have got, however that was shortened.
func MayBeDirectory(volume, stack string) bool {
	const unshortened = meta.MaxName - len("--3e3851b9")
	prefix := stack + "-dir-"
	return strings.HasPrefix(volume+"-", prefix[:min(len(prefix), unshortened)])
}

// LacksOrigin reports whether a service is from a Compose file of which it has recorded nothing, not even its profiles.
func LacksOrigin(s *v1.Service) bool {
	return s.Metadata.Annotations[v1.AnnotationCompose] != "" && OriginOf(s).Project == ""
}
