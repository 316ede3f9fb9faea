package why

import (
	"slices"
	"strings"
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/policy/health"
)

// inputWith returns the input for assessments of a service, its task and other objects.
func inputWith(svc *v1.Service, ready bool, more ...meta.Object) health.Input {
	task := meta.New[v1.Task]("broker-1-2")
	task.Spec.Service, task.Status.Phase, task.Status.Ready = svc.Metadata.Name, v1.TaskRunning, ready
	if !ready {
		crash(&task.Status)
	}
	svc.Spec.Image = "broker:2"
	svc.SetDefaults()
	svc.Status.Desired, svc.Status.Updated = 1, 1
	return health.Input{Snapshot: control.NewSnapshot(v1.Kinds, append(more, svc, task), 1)}
}

func TestFailedUpdateNamesTheOutage(t *testing.T) {
	for _, serves := range []bool{true, false} {
		svc := meta.New[v1.Service]("broker")
		svc.Status.Rollout = &v1.Rollout{Phase: v1.RolloutPaused, Failed: true}
		aspects := health.Aspects(inputWith(svc, serves), svc)
		i := slices.IndexFunc(aspects, func(a health.Assessment) bool { return a.Topic == v1.TopicRollout })
		if i < 0 || strings.HasPrefix(aspects[i].Message, "it is down; ") == serves {
			t.Errorf("serves = %v: %+v", serves, aspects)
		}
	}
}

func TestServiceWithAClosedPortIsNotHealthy(t *testing.T) {
	for state, want := range map[v1.ClosedPort]health.Health{v1.ClosedRecently: health.Progressing, v1.ClosedLong: health.Degraded} {
		svc, route, n := meta.New[v1.Service]("broker"), meta.New[v1.Ingress]("broker"), meta.New[v1.Node]("n1")
		route.Spec.Rules = []v1.IngressRule{{Service: "broker"}}
		route.Status.Conditions = meta.Conditions{{Type: v1.ConditionReady, Status: meta.False, Reason: v1.IngressNotListening}}
		n.Status.State = v1.NodeReady
		n.Status.Ingress = &v1.NodeIngress{ClosedPorts: map[string]v1.ClosedPort{"http://broker:81": state, "http://other:80": v1.ClosedLong}}
		in := inputWith(svc, true, route, n)
		if a := health.Assess(in, svc); a.Health != want || !strings.Contains(a.Message, "port 81") {
			t.Errorf("%s: %+v", state, a)
		}
		if a := health.AssessChange(in, route); a.Health != health.Progressing {
			t.Errorf("a wait for the Ingress gets %+v", a)
		}
	}
}
