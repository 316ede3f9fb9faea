package compose

import (
	"cmp"
	"strings"
)

// platform converts the key of that name. A 64-bit one is only a constraint, since its nodes run nothing else
// by default.
func (c *serviceConverter) platform() {
	x, text := c.spec, strings.ToLower(c.in.Platform)
	if text == "" || text == "linux" {
		return
	}
	rest, isLinux := strings.CutPrefix(text, "linux/")
	if isArchitecture := !strings.Contains(text, "/") && text != "windows"; !isLinux && !isArchitecture {
		c.refuse(at("services", c.in.Name, "platform"), "only Linux runs here")
		return
	}
	name, variant, _ := strings.Cut(rest, "/")
	constraint := "node.arch == " + architecture(name)
	switch architecture(name) {
	case "386", "i686":
		constraint, x.Platform = "node.arch in (386, amd64)", "linux/386"
	case "arm", "armv7l":
		level := cmp.Or(strings.TrimPrefix(variant, "v"), "7")
		if name == "armel" {
			level = "6"
		}
		constraint, x.Platform = "node.arch in (arm, arm64)", "linux/arm/v"+level
	}
	x.Placement.Constraints = append(x.Placement.Constraints, constraint)
}
