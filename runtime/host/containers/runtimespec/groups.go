package runtimespec

import (
	"fmt"
	"slices"

	"github.com/moby/sys/user"

	v1 "warren.io/warren/apis/v1"
)

// NumericGroups returns the numbers of groups. ok is false if one of them is a name, which needs a look into the image.
func NumericGroups(groups []v1.Group) (ids []uint32, ok bool) {
	for _, g := range groups {
		id, ok := g.ID()
		if !ok {
			return nil, false
		}
		ids = append(ids, id)
	}
	return ids, true
}

// LookUpGroups returns the numbers of groups, whose names are in the group file below root.
func LookUpGroups(root string, groups []v1.Group) (ids []uint32, err error) {
	f, err := readUserFile(root, "/etc/group")
	if err != nil {
		return nil, err
	}
	known, err := user.ParseGroup(f)
	if err != nil {
		return nil, fmt.Errorf("%w: read /etc/group of the image: %v", errInvalid, err)
	}
	for _, g := range groups {
		id, ok := g.ID()
		if !ok {
			i := slices.IndexFunc(known, func(x user.Group) bool { return x.Name == string(g) })
			if i < 0 {
				return nil, fmt.Errorf("%w: group %q is not in /etc/group of the image; write its number", errInvalid, g)
			}
			id = uint32(known[i].Gid)
		}
		ids = append(ids, id)
	}
	return ids, nil
}
