package resource

import (
	"slices"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/compose"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/policy/projects"
)

// OneOff is the service of compose run. apply prepares it like any other, and commits only what it needs.
type OneOff struct {
	// Check refuses the service before anything is changed.
	Check func(*v1.Service) error
	// Service is what apply would have committed, and Name what the files call it.
	Service *v1.Service
	Name    string
	// LacksEntrypoint is set if the files empty the entry point, so that the Command of Service has their command.
	LacksEntrypoint bool
	// Sources are the Secrets and Configs of the files, whether they were committed or not.
	Sources []meta.Object
	// Environment has the variables that the files can use.
	Environment map[string]string
}

// prepare keeps the routes of the service from being selected, and its dependencies if they are not wanted.
func (o *OneOff) prepare(svc *v1.Service, noDeps bool) error {
	o.Service = svc
	delete(svc.Metadata.Annotations, manifest.AnnotationIngresses)
	if noDeps {
		svc.Spec.DependsOn = nil
	}
	return o.Check(svc)
}

// Withhold returns the selected objects without the service, and without the Secrets and Configs that only it uses. The
// seeds of volumes stay, since there is one for all who mount the volume.
func (o *OneOff) Withhold(project *compose.Project, selected []meta.Object) []meta.Object {
	o.Service = Find[*v1.Service](selected, o.Service.Metadata.Name)
	written, _ := project.Written(o.Service.Metadata.Name)
	o.Name, o.LacksEntrypoint = written.Name, written.Entrypoint != nil && len(written.Entrypoint) == 0
	o.Environment = project.Environment()
	o.Sources = slices.Concat(OfKind(v1.SecretKind, selected), OfKind(v1.ConfigKind, selected))
	rest := slices.DeleteFunc(slices.Clone(selected), func(x meta.Object) bool { return x.Key() == o.Service.Key() })
	var shared []meta.Key
	for _, x := range rest {
		shared = append(shared, projects.References(x)...)
	}
	for m := range o.Service.Spec.AllMounts() {
		shared = append(shared, meta.Key{Kind: v1.SecretKind.Name, Name: m.Seed.Secret})
	}
	return slices.DeleteFunc(rest, func(x meta.Object) bool { return slices.Contains(o.Sources, x) && !slices.Contains(shared, x.Key()) })
}
