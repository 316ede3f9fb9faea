package sets

import (
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/policy/health"
)

func TestOlderWrongProtocolIsNoFaultOfARevision(t *testing.T) {
	now, contract := time.Unix(1800000000, 0), Controller{}.Contract()
	for age, want := range map[time.Duration]state{time.Hour: away, 0: starting} {
		set, ing := meta.New[v1.Set]("site"), meta.New[v1.Ingress]("shop")
		ing.Status.Conditions = meta.Conditions{
			{Type: v1.ConditionReady, Status: meta.False, Reason: v1.IngressWrongProtocol, TransitionTime: now.Add(-age)},
		}
		snapshot := control.NewSnapshot(v1.Kinds, []meta.Object{set, ing}, 1)
		r := &run{Controller: Controller{Memory: &Memory{}}, set: set, status: &set.Status, tx: control.NewTx(snapshot, &contract, now)}
		var m member
		if r.judgeIngress(&m, health.Input{Snapshot: snapshot, Now: now}, ing); m.state != want {
			t.Errorf("a fault that is %s old: state = %v, want %v", age, m.state, want)
		}
	}
}
