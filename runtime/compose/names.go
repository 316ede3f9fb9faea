package compose

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

// name returns the name in the cluster for a service or a network of the project.
func (c *converter) name(of string) string {
	_, enabled := c.project.Services[of]
	if _, disabled := c.project.DisabledServices[of]; enabled || disabled {
		return serviceName(label(c.project.Name), label(of))
	}
	return c.scoped(of)
}

// serviceName joins two names. Where they are too long together, each keeps half of the room, and what the other leaves.
func serviceName(project, service string) string {
	const room = v1.MaxServiceName - 1
	service = shorten(service, max(room/2, room-len(project)))
	return shorten(project, room-len(service)) + "-" + service
}

// scoped returns the name in the cluster for something else in the project, like a file.
func (c *converter) scoped(of string) string { return truncateName(c.fullName(of)) }

func (c *converter) fullName(of string) string { return label(c.project.Name) + "-" + label(of) }

// label converts a name of Compose, which may contain '_' and capitals.
func label(name string) string {
	fit := func(r rune) rune {
		if r >= 'a' && r <= 'z' || r >= '0' && r <= '9' {
			return r
		}
		return '-'
	}
	return strings.Trim(strings.Map(fit, strings.ToLower(name)), "-")
}

// truncateName shortens a generated name.
func truncateName(name string) string { return shorten(name, meta.MaxName) }

// hashRoom is what the hash at the end of a shortened name takes, with its '-'.
const hashRoom = 9

// shorten replaces the end of a name that is too long by a hash. Volumes have such names, so the result must never change.
func shorten(name string, most int) string {
	if len(name) <= most {
		return name
	}
	return fmt.Sprintf("%s-%x", strings.Trim(name[:most-hashRoom], "-"), sha256.Sum256([]byte(name)))[:most]
}

// aliasLongName lets the project find a service at its own name although the name in the cluster is shortened. An alias in the domain
// of the project is unambiguous. So is a bare one, as long as the name in the cluster begins with that of the project.
func (c *serviceConverter) aliasLongName() {
	name, project, own := c.name(c.in.Name), label(c.project.Name), strings.ToLower(c.in.Name)
	if name == c.fullName(c.in.Name) || c.spec.NetworkOf != "" { // the latter has no name in DNS
		return
	}
	alias := own + "." + project
	if !v1.IsAlias(alias) && strings.HasPrefix(name, project+"-") {
		alias = own
	}
	here := at("services", c.in.Name)
	if !v1.IsAlias(alias) {
		c.refuse(here, "has no name in DNS: together with that of the project its name may have 62 characters; choose a shorter name for "+
			"the project with --set NAME, or for the service")
		return
	}
	c.warn(here, "is called %s here, since names of services have at most %d characters; the project finds it as %s", name,
		v1.MaxServiceName, own)
	others := slices.DeleteFunc(c.spec.Aliases, func(a string) bool { return a == alias })
	c.spec.Aliases = append([]string{alias}, others[:min(len(others), v1.MaxAliases-1)]...)
}

// claimName records the name of something in the cluster, and rejects a second use.
func (c *converter) claimName(here []string, kind, name, origin string) {
	key := kind + " " + name
	if was := c.origins[key]; was != "" && was != origin {
		c.refuse(here, "%s and %s would both be the %s %s; '_', '/' and capitals become '-' and lower-case letters", was, origin, kind, name)
	}
	c.origins[key] = origin
}

// checkDuplicates finds services whose names only differ in '_' or capitals.
func (c *converter) checkDuplicates(services []meta.Object) {
	seen := map[string]bool{}
	for _, o := range services {
		name := o.Key().Name
		if seen[name] {
			c.refuse(at("services"), "two services would be called %s; '_' and capitals become '-' and lower-case letters", name)
		}
		seen[name] = true
	}
}
