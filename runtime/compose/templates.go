package compose

import (
	"regexp"

	v1 "warren.io/warren/apis/v1"
)

// swarmTemplate matches a template that reads what Docker Swarm provides.
var swarmTemplate = regexp.MustCompile(`\{\{[^{}]*\.(Node|Task|Service)\.[A-Z]`)

// templates has the node fill in Swarm's templates in variables, and reports those that stay text.
func (c *serviceConverter) templates() {
	found := false
	for _, v := range c.spec.Env {
		rest := v1.ExpandTemplates(v.Value, func(string) string { return "" })
		rest, _ = v1.ExpandNodeLabels(rest, nil)
		found = found || rest != v.Value
		if rest != v.Value && mode(c.in) == v1.ComposeStandalone {
			c.warn(at("services", c.in.Name, "environment", v.Name),
				"is filled in as in a swarm, unlike with Docker Compose; "+
					"to leave a template to the program, write it like {{(.Node.Name)}}")
		}
		if swarmTemplate.MatchString(rest) {
			c.warn(at("services", c.in.Name, "environment", v.Name),
				"stays text: only plain templates such as {{.Node.Hostname}} and {{.Task.Slot}} are replaced")
		}
	}
	if found {
		c.setIfValid(at("environment"), func(x *v1.ServiceSpec) { x.EnvTemplates = true })
	}
	for _, m := range c.in.Volumes {
		if swarmTemplate.MatchString(m.Source + m.Target + c.project.Volumes[m.Source].Name) {
			c.warn(at("services", c.in.Name, "volumes", m.Target),
				"has a template that stays text, so all replicas get the same; for a volume each, write only the target")
		}
	}
}
