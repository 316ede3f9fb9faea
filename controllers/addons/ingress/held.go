package ingress

import (
	"fmt"
	"slices"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/internal/trigger"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/policy/routing"
)

// asServed returns an Ingress with the checks that nodes keep for earlier versions, and the routes that have any.
func asServed(tx *control.Tx, ing *v1.Ingress) (*v1.Ingress, []routing.Held) {
	service := func(name string) *v1.Service {
		svc, _ := control.Get[v1.Service](tx, name)
		return svc
	}
	hasChanged := func(name string) bool {
		return len(routing.Former(service(name), func() []*v1.Ingress { return control.Where[v1.Ingress](tx, v1.ByService, name) })) > 0
	}
	if !slices.ContainsFunc(ing.Spec.Services(), hasChanged) { // which spares reading all Ingresses
		return ing, nil
	}
	all, held := routing.Hold(control.List[v1.Ingress](tx), service)
	own := slices.IndexFunc(all, func(other *v1.Ingress) bool { return other.Key() == ing.Key() })
	return all[own], slices.DeleteFunc(held, func(h routing.Held) bool { return h.Ingress != ing.Metadata.Name })
}

// keepingChecks returns the Ingresses that may use a Secret which their spec does not name.
func keepingChecks(s *control.Snapshot, _ meta.Key) []string {
	return trigger.Names(s, v1.IngressKind, func(ing *v1.Ingress) bool {
		return ing.Status.Conditions.Find(routing.ConditionChecksKept).Status == meta.True
	})
}

// reportHeld returns conditions with ChecksKept, which is there only while it is true.
func reportHeld(tx *control.Tx, all meta.Conditions, held []routing.Held) meta.Conditions {
	if len(held) == 0 {
		return slices.DeleteFunc(slices.Clone(all), func(c meta.Condition) bool { return c.Type == routing.ConditionChecksKept })
	}
	c := meta.Condition{Type: routing.ConditionChecksKept, Status: meta.True, Reason: routing.ReasonUpdating,
		Message: fmt.Sprintf("%s keeps its former checks until service %s is updated", held[0].Route, held[0].Service)}
	if h := firstBack(tx, held); h != nil {
		c.Reason, c.Message = routing.ReasonVersionIsBack, fmt.Sprintf("%s keeps its former checks, since service %s runs a version "+
			"that was deployed behind them; put them back, or deploy another version; see warrenctl help ingress", h.Route, h.Service)
	}
	return all.With(c, tx.Now())
}

// firstBack returns a route whose service has returned to an earlier version, or nil.
func firstBack(tx *control.Tx, held []routing.Held) *routing.Held {
	for _, h := range held {
		if svc, _ := control.Get[v1.Service](tx, h.Service); routing.IsBack(svc) {
			return &h
		}
	}
	return nil
}
