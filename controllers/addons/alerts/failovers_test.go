package alerts

import (
	"strings"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

func TestEachFailoverIsPostedOnce(t *testing.T) {
	spec := plain
	spec.Topics = []v1.Topic{v1.TopicVolume}
	inSite(t, spec, func(t *testing.T, s *site) {
		failedOver := func(turn int64) *v1.Volume {
			v := meta.New[v1.Volume]("db")
			v.Status.Node = "x"
			v.Status.Standby.Failover = v1.VolumeFailover{Turn: turn, From: "y", Time: time.Now()}
			return v
		}
		const loss = "Failure Volume Volume/db FailedOver"
		s.put(nodeIn(v1.NodeReady, "x"), failedOver(10))
		s.hears(loss)
		s.put(failedOver(20))
		s.hears(loss)
		s.put(nodeIn(v1.NodeDown, "x"), failedOver(30))
		s.hears(loss, "Failure Volume Volume/db NodeDown")
		s.put(nodeIn(v1.NodeReady, "x"))
		<-time.After(2 * relapseWithin)
		s.hears("Recovery Volume Volume/db Recovered")
	})
}

func TestCrowdedStandbyIsPostedWithItsRemedy(t *testing.T) {
	spec := plain
	spec.Topics = []v1.Topic{v1.TopicVolume}
	inSite(t, spec, func(t *testing.T, s *site) {
		v := meta.New[v1.Volume]("db")
		v.Spec.Standby.Every = meta.Duration(time.Minute)
		v.Status.Node, v.Status.Made, v.Status.Standby.Node = "x", true, "y"
		v.Status.Standby.Failover = v1.VolumeFailover{Turn: 10, From: "y", Time: time.Now()}
		s.put(nodeIn(v1.NodeReady, "x"), nodeIn(v1.NodeDown, "y"), v.Clone())
		s.hears("Failure Volume Volume/db FailedOver")

		const remedy = "warrenctl volume rm --kept db-diverged-10"
		v.Status.Standby.Copy.Message = "no space; to give that up: " + remedy
		s.put(nodeIn(v1.NodeReady, "y"), v)
		<-time.After(2*recheckDates + time.Minute) // the failover is the news at first
		s.mu.Lock()
		defer s.mu.Unlock()
		if len(s.sent) != 1 || !strings.HasSuffix(s.sent[0].Alerts[0].Message, remedy) {
			t.Errorf("sent %+v, want one alert with the remedy", s.sent)
		}
	})
}
