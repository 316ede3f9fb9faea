package apply

import (
	"slices"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/runtime/manifest"
)

// warnUnusedSeeds warns about new files that will not arrive, since their volume has data.
func warnUnusedSeeds(p *ctl.Program, plan manifest.Plan, volumes []meta.Object) {
	warned := map[string]bool{}
	for _, m := range seededMounts(plan) {
		hasData := slices.ContainsFunc(volumes, func(o meta.Object) bool {
			v, ok := o.(*v1.Volume)
			return ok && v.Status.Made && (v.Metadata.Name == m.Volume || v.Spec.SlotOf == m.Volume)
		})
		if hasData && !warned[m.Volume] {
			warned[m.Volume] = true
			p.Note("warning: volume %s already has data, so the new files are not copied into it; warrenctl cp adds files, and warrenctl volume reset %[1]s "+
				"starts over with the new files", m.Volume)
		}
	}
}

// seededMounts returns the mounts whose seeds a plan creates or changes.
func seededMounts(plan manifest.Plan) (all []*v1.Mount) {
	changed := map[string]bool{}
	for _, step := range plan.Steps {
		if step.Key.Kind == v1.SecretKind.Name && (step.Action == manifest.Created || step.Action == manifest.Configured) {
			changed[step.Key.Name] = true
		}
	}
	for _, step := range plan.Steps {
		if t := v1.LiveTemplateOf(step.To); t != nil {
			for m := range t.AllMounts() {
				if changed[m.Seed.Secret] {
					all = append(all, m)
				}
			}
		}
	}
	return all
}

// warnHiddenVolumes warns if files come along where a service has had a volume, as when a directory becomes read-only.
func warnHiddenVolumes(p *ctl.Program, from, to *v1.Service) {
	for _, was := range from.Spec.Mounts {
		if m := mountAbove(to, was.Target()); was.Volume != "" && m != nil && m.Target() == was.Target() {
			if key, ok := m.Source(); ok {
				p.Note("warning: service %s now has %s at %s, and no longer sees the data of volume %s, which stays", to.Metadata.Name,
					ctl.RefName(key.Kind, key.Name), m.Target(), was.Volume)
			}
		}
	}
}
