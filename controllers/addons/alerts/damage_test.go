package alerts

import (
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

func TestDamageIsPostedBesideALastingProblem(t *testing.T) {
	spec := plain
	spec.Topics = []v1.Topic{v1.TopicVolume}
	inSite(t, spec, func(_ *testing.T, s *site) {
		v := meta.New[v1.Volume]("db")
		v.Spec.Standby.Every = meta.Duration(time.Minute)
		v.Status.Node, v.Status.Made, v.Status.Standby.Obstacle = "x", true, "no other node"
		s.put(nodeIn(v1.NodeReady, "x"), v.Clone())
		s.hears("Failure Volume Volume/db NoStandby")
		v.Status.Conditions = meta.Conditions{{Type: v1.ConditionDiskFault, Status: meta.True, Reason: v1.ReasonDamaged, Message: "rust"}}
		s.put(v)
		s.hears("Failure Volume Volume/db DiskFault")
	})
}

func TestDataThatARecoveryHasLeftBehindIsPosted(t *testing.T) {
	spec := plain
	spec.Topics = []v1.Topic{v1.TopicVolume}
	inSite(t, spec, func(_ *testing.T, s *site) {
		v := meta.New[v1.Volume]("db")
		v.Spec.Standby.Every = meta.Duration(time.Minute)
		v.Status.Node, v.Status.Made, v.Status.Standby.Obstacle = "x", true, "no other node"
		v.Status.Standby.Failover = v1.VolumeFailover{Turn: 100, From: "till"}
		s.put(nodeIn(v1.NodeReady, "x"), nodeIn(v1.NodeDown, "till"), v)
		s.hears("Failure Volume Volume/db NoStandby")
		till := nodeIn(v1.NodeReady, "till")
		till.Status.Kept = []v1.KeptData{{ID: "db-diverged-100"}}
		s.put(till)
		s.hears("Failure Volume Volume/db DataLeftBehind")
	})
}
