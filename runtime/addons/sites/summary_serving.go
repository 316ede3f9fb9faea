package sites

import (
	"slices"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/addons/sites/fleet"
	"warren.io/warren/runtime/policy"
	"warren.io/warren/runtime/policy/health"
)

// servingOf says whether each service that should run has a task that serves, and clients can get to them.
// A site without such services does not serve: it may be a new one that cannot fetch its manifests.
func servingOf(in health.Input, findings []health.Finding) fleet.Serving {
	var parts []fleet.Serving
	in.Snapshot.Each(v1.ServiceKind.Name, func(o meta.Object) bool {
		switch svc := o.(*v1.Service); {
		case policy.IsOneShot(svc), !svc.Metadata.Deleted.IsZero():
		case svc.Status.Desired == 0 && svc.Spec.Mode == v1.Global && svc.Spec.Replicas == nil:
			// It has lost its nodes, or is meant for other sites.
			parts = append(parts, fleet.Unknown)
		case svc.Status.Desired == 0:
		case servesOnHeardNode(in, svc):
			parts = append(parts, fleet.Serves)
		case health.Serves(in, svc): // says only the backup
			parts = append(parts, fleet.Unknown)
		default:
			parts = append(parts, fleet.DoesNotServe)
		}
		return true
	})
	for _, f := range findings {
		switch {
		case !keepsClientsOut(f):
		case f.Aspects[0].Reason == v1.IngressWrongProtocol, f.Aspects[0].Reason == v1.IngressNotListening: // its other rules may work
			parts = append(parts, fleet.Unknown)
		case isServedByOtherNodes(in, f.Key): // clients may use those, or not
			parts = append(parts, fleet.Unknown)
		default:
			parts = append(parts, fleet.DoesNotServe)
		}
	}
	switch {
	case slices.Contains(parts, fleet.DoesNotServe), !slices.Contains(parts, fleet.Serves):
		return fleet.DoesNotServe
	case slices.Contains(parts, fleet.Unknown):
		return fleet.Unknown
	}
	return fleet.Serves
}

// servesOnHeardNode leaves out the tasks of nodes that have not been heard since a recovery.
func servesOnHeardNode(in health.Input, svc *v1.Service) (serves bool) {
	in.Snapshot.Each(v1.TaskKind.Name, func(o meta.Object) bool {
		t := o.(*v1.Task)
		serves = t.Spec.Service == svc.Metadata.Name && health.TaskServes(in, svc, t) && !isUnheard(in, t.Spec.Node)
		return !serves
	})
	return serves
}

func isUnheard(in health.Input, node string) bool {
	o, _ := in.Snapshot.Get(meta.Key{Kind: v1.NodeKind.Name, Name: node})
	n, ok := o.(*v1.Node)
	return ok && n.Status.Conditions.Find(v1.ConditionReady).Reason == v1.ReasonRecovered
}

// isServedByOtherNodes reports whether an object is an Ingress that fails because of a node, while some node serves it.
func isServedByOtherNodes(in health.Input, key meta.Key) bool {
	o, _ := in.Snapshot.Get(key)
	ingress, ok := o.(*v1.Ingress)
	if !ok || !ingress.Status.Served {
		return false
	}
	return v1.IngressReady(ingress).Reason == v1.IngressNodeError
}

func keepsClientsOut(f health.Finding) bool {
	isOnTheirWay := f.Key.Kind == v1.IngressKind.Name || f.Key.Kind == v1.FloatingAddressKind.Name
	return isOnTheirWay && f.Health == health.Failing
}
