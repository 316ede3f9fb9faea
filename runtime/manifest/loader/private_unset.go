package loader

import (
	"slices"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/manifest"
)

// checkPassedOn refuses to take a password from a Compose service that still asks for it by name, as happens without its .env.
func (h *hiding) checkPassedOn() error {
	var problems []manifest.Problem
	for _, p := range h.projects {
		for _, o := range p.Objects {
			for _, name := range p.PassedWithoutValue(o.Key()) {
				if !h.site.hasPrivateVariable(o.Key(), name) {
					continue
				}
				file, line := p.Place(o.Key())
				problems = append(problems, problem(file, line, "$%s is not set, so %s would lose its value; "+
					"set it in the environment or in .env, if need be to an empty value, or remove it from environment", name, o.Key()))
			}
		}
	}
	if len(problems) == 0 {
		return nil
	}
	return &manifest.Problems{List: problems}
}

// hasPrivateVariable reports whether a service has the value of a variable from a Secret.
func (d *deployed) hasPrivateVariable(service meta.Key, name string) bool {
	isPrivate := func(v v1.EnvVar) bool { return v.Name == name && (v.Secret != "" || v1.RefersToPrivate(v.Value)) }
	return slices.ContainsFunc(d.list(service.Kind), func(o meta.Object) bool {
		return o.Key() == service && slices.ContainsFunc(v1.TemplateOf(o).Env, isPrivate)
	})
}
