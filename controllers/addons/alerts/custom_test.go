package alerts

import (
	"strconv"
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

func camera(name string, ready meta.ConditionStatus, reason string) meta.Object {
	r := meta.New[v1.CustomResource](meta.CustomKey("Camera", name).Name)
	r.Status.Conditions = meta.Conditions{{Type: v1.ConditionReady, Status: ready, Reason: reason}}
	return r
}

func TestDeclaredKindsAreReported(t *testing.T) {
	inSite(t, plain, func(_ *testing.T, s *site) {
		s.put(camera("back", meta.False, "not\na word"), camera("front", meta.False, "Offline"))
		s.hears("Failure Custom Camera/back NotReady", "Failure Custom Camera/front Offline")
		s.put(camera("front", meta.True, ""))
		s.hears("Recovery Custom Camera/front Recovered")
	})
}

func TestDeclaredKindsLeaveRoomForOthers(t *testing.T) {
	inSite(t, plain, func(t *testing.T, s *site) {
		var cameras []meta.Object
		for i := range maxIncidents {
			cameras = append(cameras, camera(strconv.Itoa(i), meta.False, "Offline"))
		}
		s.put(cameras...)
		s.put(nodeIn(v1.NodeDown, "x"))
		st := s.notification().Status
		if last := st.Incidents[len(st.Incidents)-1]; last.Topic != v1.TopicNode || st.Dropped != 0 {
			t.Errorf("the last incident is %+v, with %d alerts dropped; want the node, and none", last, st.Dropped)
		}
	})
}
