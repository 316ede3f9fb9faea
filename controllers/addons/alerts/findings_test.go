package alerts

import (
	"fmt"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/store"
)

func TestFailedJobs(t *testing.T) {
	inSite(t, plain, func(t *testing.T, s *site) {
		job := func(name, cron, result string) *v1.Job {
			j := meta.New[v1.Job](name)
			j.Metadata.Labels = map[string]string{v1.CronJobLabel: cron}
			j.Status.Conditions = meta.Conditions{{Type: result, Status: meta.True, Reason: "Because"}}
			return j
		}
		cron := func(name string) *v1.CronJob {
			c := meta.New[v1.CronJob](name)
			c.Status.Conditions = meta.Conditions{{Type: v1.ConditionReady, Status: meta.True}}
			return c
		}
		late := cron("late")
		late.Status.Missed = []v1.MissedRuns{{Reason: v1.MissStillRunning, Count: 54}}
		late.Status.Missed[0].Last = time.Now()
		s.put(job("bad", "", v1.ConditionFailed), job("good", "", v1.ConditionComplete), late,
			cron("healed"), job("healed-1", "healed", v1.ConditionFailed), job("healed-2", "healed", v1.ConditionComplete),
			cron("broken"), job("broken-1", "broken", v1.ConditionFailed), job("broken-2", "broken", ""))
		bad, err := s.store.Get(t.Context(), meta.Key{Kind: "Job", Name: "bad"})
		if err != nil {
			t.Fatal(err)
		}
		s.hears("Failure Job CronJob/broken Because", "Failure Job CronJob/late MissedRuns",
			fmt.Sprint("Failure Job Job/bad Because ", bad.Meta().UID))
	})
}

func TestCertificatesFailAsTimePasses(t *testing.T) {
	spec := plain
	spec.Topics = []v1.Topic{v1.TopicCertificate}
	inSite(t, spec, func(t *testing.T, s *site) {
		const day = 24 * time.Hour
		end := time.Now().Add(31 * day)
		i, c := meta.New[v1.Ingress]("shop"), meta.New[v1.Certificate]("shop")
		i.Status.Certificates = []v1.ServedCertificate{{Source: v1.Source{Kind: "Secret", Name: "shop"}, NotAfter: end}}
		c.Status.Ingresses = []string{"shop"}
		c.Status.Issued = v1.IssuedCertificate{Serial: "1", NotBefore: end.Add(-90 * day), NotAfter: end}
		s.put(i, c)
		s.hears()
		<-time.After(2 * day)
		s.hears("Failure Certificate Certificate/shop Overdue")
		<-time.After(16 * day)
		s.hears("Failure Certificate Ingress/shop ExpiresSoon")
	})
}

func TestLesserFailureOfNodeHidesNoOutage(t *testing.T) {
	inSite(t, plain, func(t *testing.T, s *site) {
		for range 3 {
			s.put(decode(t, "Node", "x", `"status":{"state":"Ready","locked":true}`))
			s.put(nodeIn(v1.NodeDown, "x"))
		}
		s.hears("Failure Node Node/x Locked", "Failure Node Node/x Down")
	})
}

func TestAlertNamesItsCause(t *testing.T) {
	inSite(t, plain, func(t *testing.T, s *site) {
		s.put(nodeIn(v1.NodeDown, "x"), decode(t, "Volume", "data", `"status":{"node":"x"}`))
		if a := s.sent[0].Alerts[1]; a.Cause.Name != "x" {
			t.Errorf("got %+v, want the cause x", a)
		}
	})
}

func TestChangingTasksCauseFewRuns(t *testing.T) {
	inSite(t, plain, func(t *testing.T, s *site) {
		for i := range 10000 {
			if _, err := s.store.Commit(t.Context(), store.CreateOp(meta.New[v1.Task](fmt.Sprint("t", i)))); err != nil {
				t.Fatal(err)
			}
			<-time.After(2 * time.Millisecond)
		}
		if runs := s.runs.Load(); runs > 30 {
			t.Errorf("%d runs for 10,000 changes in 20s, want at most 30", runs)
		}
	})
}
