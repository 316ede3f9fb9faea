package ingress

import (
	"context"
	"slices"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/internal/trigger"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/policy/routing"
)

// History records behind which checks the versions of a service were deployed. Nodes keep the recorded checks, so one
// that an Ingress loses goes only when this controller has seen that no version needs it.
type History struct{}

// Contract implements control.Controller.
func (History) Contract() control.Contract {
	return control.Contract{
		Name: "route-checks", Kind: "Service", Runs: control.OnLeader, Batch: true,
		Reads: []control.Input{
			{Kind: "Service"},
			{Kind: "Ingress", Same: trigger.SameGeneration, Items: servicesOfRules},
			{Kind: "Task", Same: control.Same(servesAlike), Items: trigger.ServiceOf},
			{Kind: "Revision", Items: control.NoItems}, // they come and go with a change of the service's status
			{Kind: "Secret", Items: control.NoItems}, {Kind: "Config", Items: control.NoItems},
		},
		Writes: []string{"Service.metadata.annotations[" + routing.Annotation + "]"},
	}
}

func servicesOfRules(old, new meta.Object) (names []string) {
	for _, r := range slices.Concat(routing.Rules(old), routing.Rules(new)) {
		names = append(names, r.Service)
	}
	slices.Sort(names)
	return slices.Compact(names)
}

func servesAlike(a, b *v1.Task) bool { return routing.MayServe(a) == routing.MayServe(b) }

// Reconcile implements control.Controller.
func (History) Reconcile(_ context.Context, tx *control.Tx, name string) (control.Result, error) {
	svc, ok := control.Get[v1.Service](tx, name)
	if !ok {
		return tx.Result(), nil
	}
	f := routing.Facts{Service: svc, Ingresses: control.Where[v1.Ingress](tx, v1.ByService, name)}
	isProtected := func(ing *v1.Ingress) bool { return slices.ContainsFunc(ing.Spec.Rules, v1.IngressRule.IsProtected) }
	was := svc.Metadata.Annotations[routing.Annotation]
	if was == "" && !slices.ContainsFunc(f.Ingresses, isProtected) {
		return tx.Result(), nil
	}
	f.Tasks, f.Revisions = control.Where[v1.Task](tx, v1.ByService, name), control.Where[v1.Revision](tx, v1.ByService, name)
	if !knowsVersion(tx, f) {
		return tx.Result(), nil
	}
	if is := f.Next().String(); is != was {
		control.Modify(tx, svc, func(s *v1.Service) { s.Metadata.Annotate(routing.Annotation, is) })
	}
	return tx.Result(), nil
}

// knowsVersion reports whether the status has the hash of the present spec, with its restart, Secrets and Configs.
func knowsVersion(tx *control.Tx, f routing.Facts) bool {
	svc, wanted := f.Service, v1.WantedTemplate(f.Service)
	awaitsRestart := slices.ContainsFunc(f.Tasks, func(t *v1.Task) bool {
		return t.Spec.TemplateHash == wanted &&
			t.Metadata.Annotations[v1.AnnotationRestartedAt] != svc.Metadata.Annotations[v1.AnnotationRestartedAt]
	})
	sources := tx.Snapshot(v1.SecretKind.Name, v1.ConfigKind.Name)
	source := func(key meta.Key) meta.Object {
		o, _ := sources.Get(key)
		return o
	}
	lacksSource := svc.Status.Conditions.Find(v1.ConditionUpdated).Reason == v1.ReasonSourceMissing
	isObserved := wanted != "" && svc.Status.ObservedGeneration >= svc.Metadata.Generation && v1.ObservesSources(svc, source)
	return isObserved && !awaitsRestart && !lacksSource
}
