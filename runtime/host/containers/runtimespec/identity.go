package runtimespec

import (
	"fmt"
	"slices"

	"github.com/opencontainers/runtime-spec/specs-go"

	v1 "warren.io/warren/apis/v1"
)

// RunAs returns the user of a container with the groups that its template sets, or an error if it must not run as that user.
func RunAs(usr specs.User, t *v1.TaskTemplate) (specs.User, error) {
	if t.RunAsNonRoot && usr.UID == 0 {
		return usr, fmt.Errorf("%w: it has runAsNonRoot, but would run as root; give it a user, or use an image that has one", errInvalid)
	}
	groups := slices.Clone(usr.AdditionalGids) // other tasks of the image share the list
	if t.RunAsGroup != nil {
		groups = slices.DeleteFunc(groups, func(g uint32) bool { return g == usr.GID })
		usr.GID = uint32(*t.RunAsGroup)
	}
	for _, g := range []*int64{t.RunAsGroup, t.FSGroup} {
		if g != nil && !slices.Contains(groups, uint32(*g)) {
			groups = append(groups, uint32(*g))
		}
	}
	usr.AdditionalGids = groups
	return usr, nil
}
