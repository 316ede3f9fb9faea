package compose

import (
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/policy/composename"
)

// name returns the name in the cluster for a service or a network of the project.
func (c *converter) name(of string) string {
	_, enabled := c.project.Services[of]
	if _, disabled := c.project.DisabledServices[of]; enabled || disabled {
		return composename.Service(c.project.Name, of)
	}
	return c.scoped(of)
}

// scoped returns the name in the cluster for something else in the project, like a file.
func (c *converter) scoped(of string) string { return truncateName(c.fullName(of)) }

func (c *converter) fullName(of string) string { return label(c.project.Name) + "-" + label(of) }

func label(name string) string { return composename.Label(name) }

// truncateName shortens a generated name.
func truncateName(name string) string { return composename.Shorten(name, meta.MaxName) }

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
	c.warnMinor(here, "is called %s here, since names of services have at most %d characters; the project finds it as %s", name,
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
