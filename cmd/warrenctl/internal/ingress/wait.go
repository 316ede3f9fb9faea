package ingress

import (
	"context"
	"slices"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/resource"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/policy/health"
)

// Wait waits until the Ingresses of a plan are ready, and those whose Secrets it has changed.
func Wait(ctx context.Context, p *ctl.Program, s *client.Store, plan manifest.Plan, most time.Duration) error {
	noted := map[string]bool{}
	assess := func(in health.Input, o meta.Object) health.Assessment {
		a := health.AssessChange(in, o)
		// Only the user can tell a wrong port from a task that starts slowly, so this wait must not be silent.
		mayLast := a.Reason == v1.IngressNotListening || a.Reason == v1.IngressPending && o.(*v1.Ingress).Status.Served && resource.IsObserved(o)
		if line := ctl.RefName(o.Key().Kind, o.Key().Name) + ": " + a.Message; mayLast && !noted[line] {
			noted[line] = true
			p.Note("%s", ctl.Sanitize(line))
		}
		return a
	}
	return resource.WaitReady(ctx, p, s.Only(v1.IngressKind.Name, v1.SecretKind.Name), concerned(ctx, s, plan), most, assess)
}

func concerned(ctx context.Context, s *client.Store, plan manifest.Plan) (keys []meta.Key) {
	applied, secrets := map[meta.Key]bool{}, map[string]bool{}
	for _, step := range plan.Steps {
		switch {
		case step.Action == manifest.Deleted:
		case step.Key.Kind == v1.IngressKind.Name:
			applied[step.Key], keys = true, append(keys, step.Key)
		case step.Key.Kind == v1.SecretKind.Name && step.Action != manifest.Unchanged:
			secrets[step.Key.Name] = true
		}
	}
	if len(secrets) == 0 {
		return keys
	}
	all, _, _ := s.Only(v1.IngressKind.Name).List(ctx) // the user may not see them
	for _, o := range all {
		if ing, ok := o.(*v1.Ingress); ok && !applied[o.Key()] && usesAny(ing, secrets) {
			keys = append(keys, o.Key())
		}
	}
	return keys
}

func usesAny(ing *v1.Ingress, secrets map[string]bool) bool {
	return slices.ContainsFunc(ing.Spec.TLS, func(t v1.IngressTLS) bool { return secrets[t.Secret] }) ||
		slices.ContainsFunc(ing.Spec.PasswordSecrets(), func(name string) bool { return secrets[name] })
}
