package runtimespec

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/moby/sys/user"
	"github.com/opencontainers/runtime-spec/specs-go"
)

// NumericUser returns a user that is given as "uid:gid", which needs no look into the image.
func NumericUser(spec string) (specs.User, bool) {
	u, g, both := strings.Cut(spec, ":")
	uid, errU := strconv.ParseUint(u, 10, 31)
	gid, errG := strconv.ParseUint(g, 10, 31)
	if !both || errU != nil || errG != nil {
		return specs.User{}, false
	}
	return specs.User{UID: uint32(uid), GID: uint32(gid), AdditionalGids: []uint32{uint32(gid)}}, true
}

// LookUpUser finds spec ("user", "uid", "user:group" or "uid:gid") in the passwd and group files below root. Images without such files have a root,
// too.
func LookUpUser(root, spec string) (specs.User, error) {
	if spec != "root" {
		return readUser(root, spec)
	}
	u, err := readUser(root, "0")
	if err != nil {
		return specs.User{AdditionalGids: []uint32{0}}, nil
	}
	return u, nil
}

func readUser(root, spec string) (specs.User, error) {
	passwd, err := readUserFile(root, "/etc/passwd")
	if err != nil {
		return specs.User{}, err
	}
	group, err := readUserFile(root, "/etc/group")
	if err != nil {
		return specs.User{}, err
	}
	found, err := user.GetExecUser(spec, nil, passwd, group)
	if err != nil {
		return specs.User{}, fmt.Errorf("%w: user %q: %v", errInvalid, spec, err)
	}
	// The primary group is also a supplementary one: a process that changes the former would otherwise escape what is forbidden to that group.
	u := specs.User{UID: uint32(found.Uid), GID: uint32(found.Gid), AdditionalGids: []uint32{uint32(found.Gid)}}
	for _, g := range found.Sgids {
		if g != found.Gid {
			u.AdditionalGids = append(u.AdditionalGids, uint32(g))
		}
	}
	return u, nil
}
