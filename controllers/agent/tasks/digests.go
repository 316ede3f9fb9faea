package tasks

import (
	"slices"
	"strings"

	"warren.io/warren/runtime/host"
)

// digests are what the tags of containers have resolved to. The status has that, too, but if its report is lost or late, the next
// attempt would otherwise resolve the tag again, and the task would change its image.
type digests map[digestKey]string

type digestKey struct {
	container, image string
	uid              int64
	earlier          bool // the same tag may have meant another image before a trial
}

// pin gives each container that has no digest the one that it had before, and returns what is to be remembered now.
func (known digests) pin(want []host.Task, states []host.State) digests {
	next := make(digests, len(want))
	for i := range want {
		w := &want[i]
		key := digestKey{w.Name, w.Template.Image, w.UID, w.Earlier}
		if w.ImageDigest != "" { // it may be from a report that will not be committed
			next[key] = w.ImageDigest
			continue
		}
		at, ok := slices.BinarySearchFunc(states, w.Name, func(s host.State, name string) int { return strings.Compare(s.Name, name) })
		if ok && states[at].UID == w.UID && states[at].Earlier == w.Earlier && states[at].ImageDigest != "" {
			next[key] = states[at].ImageDigest
		} else if w.ImageDigest = known[key]; w.ImageDigest != "" {
			next[key] = w.ImageDigest
		}
	}
	return next
}
