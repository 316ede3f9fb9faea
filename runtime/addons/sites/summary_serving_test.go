package sites

import (
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/addons/sites/fleet"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/policy/health"
)

func TestServing(t *testing.T) {
	service := func(name string, desired int) *v1.Service {
		svc := meta.New[v1.Service](name)
		svc.SetDefaults()
		svc.Status.Desired = desired
		return svc
	}
	ingress := func(reason string, served bool) *v1.Ingress {
		x := meta.New[v1.Ingress]("shop")
		x.Status.Served = served
		x.Status.Conditions = meta.Conditions{{Type: v1.ConditionReady, Status: meta.False, Reason: reason}}
		return x
	}
	db, task := service("db", 1), meta.New[v1.Task]("db-1")
	task.Spec.Service = "db"
	task.Status.Phase, task.Status.Ready = v1.TaskRunning, true
	global, stopped := service("till", 0), service("till", 0)
	global.Spec.Mode, global.Spec.Replicas = v1.Global, nil
	stopped.Spec.Mode, stopped.Spec.Replicas = v1.Global, new(0)
	till, restored, unheard := service("till", 1), meta.CloneOf(task), meta.New[v1.Node]("w1")
	restored.Metadata.Name, restored.Spec.Service, restored.Spec.Node = "till-1", "till", "w1"
	heard := meta.CloneOf(unheard)
	heard.Status.State, unheard.Status.State = v1.NodeReady, v1.NodeSuspect
	unheard.Status.Conditions = meta.Conditions{{Type: v1.ConditionReady, Status: meta.Unknown, Reason: v1.ReasonRecovered}}
	for name, test := range map[string]struct {
		objects []meta.Object
		want    fleet.Serving
	}{
		"no service":                 {nil, fleet.DoesNotServe},
		"one is scaled to 0":         {[]meta.Object{db, task, service("till", 0)}, fleet.Serves},
		"one has no task":            {[]meta.Object{db, task, service("till", 1)}, fleet.DoesNotServe},
		"its node is heard":          {[]meta.Object{db, task, till, restored, heard}, fleet.Serves},
		"its node is not heard yet":  {[]meta.Object{db, task, till, restored, unheard}, fleet.Unknown},
		"no node is heard yet":       {[]meta.Object{till, restored, unheard}, fleet.DoesNotServe},
		"a global one has no node":   {[]meta.Object{db, task, global}, fleet.Unknown},
		"a global one is stopped":    {[]meta.Object{db, task, stopped}, fleet.Serves},
		"the only one has no node":   {[]meta.Object{global}, fleet.DoesNotServe},
		"ingress fails on one node":  {[]meta.Object{db, task, ingress(v1.IngressNodeError, true)}, fleet.Unknown},
		"ingress fails on all nodes": {[]meta.Object{db, task, ingress(v1.IngressNodeError, false)}, fleet.DoesNotServe},
		"a rule has wrong protocol":  {[]meta.Object{db, task, ingress(v1.IngressWrongProtocol, true)}, fleet.Unknown},
		"ingress lacks its service":  {[]meta.Object{db, task, ingress(v1.IngressServiceMissing, true)}, fleet.DoesNotServe},
	} {
		in := health.Input{Snapshot: control.NewSnapshot(v1.Kinds, test.objects, 1), Now: time.Now()}
		if got := factsOf(in).Serving; got != test.want {
			t.Errorf("%s: serving = %s, want %s", name, got, test.want)
		}
	}
}
