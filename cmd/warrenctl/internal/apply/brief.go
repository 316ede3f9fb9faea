package apply

import (
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/policy/projects"
)

// printServices prints one line for each service that a plan changes, itself or in one of its parts. Another object has
// a line only if it is part of no service.
func printServices(p *ctl.Program, plan manifest.Plan) {
	steps := map[meta.Key]manifest.Step{}
	for _, step := range plan.Steps {
		steps[step.Key] = step
	}
	isChanged := func(key meta.Key) bool { return steps[key].Action != manifest.Unchanged }
	lines, isPart := slices.Clone(plan.Steps), map[meta.Key]bool{}
	for i, step := range lines {
		if step.Key.Kind != v1.ServiceKind.Name {
			continue
		}
		parts := partsOf(step, steps)
		if step.Action == manifest.Unchanged && slices.ContainsFunc(parts, isChanged) {
			lines[i].Action = manifest.Configured
		}
		if onlyStarts(step) && !slices.ContainsFunc(parts, isChanged) {
			lines[i].Action = "starting"
		}
		for _, key := range parts {
			isPart[key] = true
		}
	}
	lines = slices.DeleteFunc(lines, func(s manifest.Step) bool { return s.Action == manifest.Unchanged || isPart[s.Key] })
	printSteps(p, manifest.Plan{Steps: lines}, "")
}

// onlyStarts reports whether a step changes nothing of a service but its request to start in place.
func onlyStarts(step manifest.Step) bool {
	return len(step.Fields) == 1 && strings.HasSuffix(step.Fields[0].Path, "."+v1.AnnotationRunRequest)
}

// partsOf returns the objects of a plan, other than services, that an object uses before or after its own step.
func partsOf(step manifest.Step, steps map[meta.Key]manifest.Step) (parts []meta.Key) {
	for _, key := range slices.Concat(usedBy(step.From), usedBy(step.To)) {
		if part, isPlanned := steps[key]; isPlanned && key.Kind != v1.ServiceKind.Name {
			parts = append(append(parts, key), partsOf(part, steps)...)
		}
	}
	return parts
}

// usedBy returns what an object names, and the Ingresses that were made of its labels. o may be nil.
func usedBy(o meta.Object) []meta.Key {
	if o == nil {
		return nil
	}
	keys := projects.References(o)
	for name := range strings.FieldsSeq(o.Meta().Annotations[manifest.AnnotationIngresses]) {
		keys = append(keys, meta.Key{Kind: v1.IngressKind.Name, Name: name})
	}
	return keys
}
