package health

import (
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/policy"
)

func TestWrongProtocolHoldsNoRestart(t *testing.T) {
	for reason, want := range map[string]bool{v1.IngressWrongProtocol: false, v1.IngressPortMissing: true} {
		x := meta.New[v1.Ingress]("shop")
		x.Status.Conditions = meta.Conditions{{Type: v1.ConditionReady, Status: meta.False, Reason: reason}}
		in := Input{Snapshot: control.NewSnapshot(v1.Kinds, []meta.Object{x}, 1), Now: time.Unix(1800000000, 0)}
		if _, got := ObstacleToRestart(in); got != want {
			t.Errorf("%s holds a restart: %t, want %t", reason, got, want)
		}
	}
}

func TestSlowCrashesHoldNoRestart(t *testing.T) {
	for desired, want := range map[int]bool{1: false, 2: true} {
		svc, task := meta.New[v1.Service]("web"), meta.New[v1.Task]("web-1")
		svc.Spec.Replicas = &desired
		svc.SetDefaults()
		svc.Status.Desired, svc.Status.Ready = desired, 1
		svc.Status.Conditions = meta.Conditions{{Type: v1.ConditionAvailable, Status: meta.True}}
		task.Spec.Service, task.Status.Phase, task.Status.Ready = "web", v1.TaskRunning, true
		task.Status.Warning.Reason = policy.ReasonCrashing
		in := Input{Snapshot: control.NewSnapshot(v1.Kinds, []meta.Object{svc, task}, 1), Now: time.Unix(1800000000, 0)}
		if a := Aspects(in, svc)[0]; a.Reason != policy.ReasonCrashing {
			t.Fatalf("the service is %+v, want it to keep crashing", a)
		}
		if _, got := ObstacleToRestart(in); got != want {
			t.Errorf("with 1 of %d tasks ready, it holds a restart: %t, want %t", desired, got, want)
		}
	}
}
