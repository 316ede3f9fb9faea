package alerts

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

func nodeIn(state v1.NodeState, name string) *v1.Node {
	n := meta.New[v1.Node](name)
	n.Status.State = state
	return n
}

// refuse has the webhook answer only some messages with an error.
func (s *site) refuse(err error, which func(Message) bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.err, s.refuses = err, which
}

func TestRejectedAlertBlocksNoOther(t *testing.T) {
	for _, answer := range []error{ErrRejected, ErrServerError} {
		inSite(t, plain, func(t *testing.T, s *site) {
			s.refuse(answer, func(m Message) bool {
				return slices.ContainsFunc(m.Alerts, func(a v1.Alert) bool { return a.About.Name == "bad" })
			})
			s.put(nodeIn(v1.NodeDown, "a"), nodeIn(v1.NodeDown, "bad"))
			s.hears("Failure Node Node/a Down")
			s.put(nodeIn(v1.NodeReady, "bad"), nodeIn(v1.NodeDown, "c"), nodeIn(v1.NodeDown, "d"))
			s.hears("Failure Node Node/c Down", "Failure Node Node/d Down")
			st := s.notification().Status
			if st.Dropped != 2 || st.Queued() != 0 || st.Conditions.Find(v1.ConditionReady).Status != meta.True {
				t.Errorf("after %v: status = %+v, want Ready with 2 dropped and none queued", answer, st)
			}
		})
	}
}

func TestWrongSettingsLoseNoAlert(t *testing.T) {
	inSite(t, plain, func(t *testing.T, s *site) {
		s.answer(ErrRejected)
		s.put(nodeIn(v1.NodeDown, "a"))
		s.put(nodeIn(v1.NodeReady, "a"), nodeIn(v1.NodeDown, "b"))
		s.writesNothing()
		s.answer(nil)
		s.put()
		s.hears("Failure Node Node/a Down", "Recovery Node Node/a Recovered", "Failure Node Node/b Down")
	})
}

func (s *site) writesNothing() {
	s.t.Helper()
	before := s.notification().Metadata.Revision
	s.put()
	if n := s.notification(); n.Metadata.Revision != before {
		s.t.Errorf("the status was written: %+v", n.Status)
	}
}

func TestHeartbeats(t *testing.T) {
	spec := plain
	spec.Secret, spec.Heartbeat.Every = "office", meta.Duration(50*time.Second)
	inSite(t, spec, func(t *testing.T, s *site) {
		const address = "https://switch.invalid/hidden"
		problem := func() string { return s.notification().Status.Conditions.Find(conditionHeartbeat).Message }
		s.put(secretWith("heartbeat", address))
		s.mu.Lock()
		if len(s.sent) != 8 || s.to.URL != address || !s.to.Ping {
			t.Errorf("%d heartbeats in 6 minutes to %+v, want 8 pings", len(s.sent), s.to)
		}
		s.mu.Unlock()
		s.writesNothing()

		s.answer(errors.New("no route"))
		s.put()
		s.answer(errors.New("timeout"))
		s.writesNothing()
		if got := problem(); got != "no route" {
			t.Errorf("problem = %q, want no route", got)
		}
		s.answer(nil)
		s.put()
		if got := problem(); got != "" {
			t.Errorf("problem = %q, want none", got)
		}

		s.put(secretWith("heartbeat", "hidden"), nodeIn(v1.NodeDown, "a"))
		s.hears("Failure Node Node/a Down")
		if got := problem(); !strings.Contains(got, "not a supported address") || strings.Contains(got, "hidden") {
			t.Errorf("problem = %q, want the invalid address without its text", got)
		}
	})
}

func TestLogLinesAreSentOnRequest(t *testing.T) {
	for _, c := range []struct {
		lines    int
		tooLarge bool
		want     []string
	}{{0, false, nil}, {2, false, []string{"Service/web 2", "last | words"}}, {2, true, nil}} {
		spec := plain
		spec.LogLines = c.lines
		inSite(t, spec, func(t *testing.T, s *site) {
			s.answer(errors.New("no route"))
			s.put(decode(t, "Service", "web", `"status":{"rollout":{"revision":2,"phase":"RolledBack"}}`))
			if stored := fmt.Sprint(s.notification().Status); strings.Contains(stored, "words") {
				t.Errorf("the log is stored: %s", stored)
			}
			s.refuse(ErrRejected, func(m Message) bool { return c.tooLarge && len(m.Logs) > 0 })
			s.put()
			if len(s.sent) != 1 || !slices.Equal(s.sent[0].Logs[0], c.want) {
				t.Errorf("%+v: sent %+v", c, s.sent)
			}
		})
	}
}

func TestLateAlertGetsNoUnrelatedLog(t *testing.T) {
	service := func(desired int) meta.Object {
		const status = `"status":{"desired":%d,"conditions":[{"type":"Updated","reason":"SourceMissing"}]}`
		return decode(t, "Service", "web", fmt.Sprintf(status, desired))
	}
	spec := plain
	spec.LogLines = 2
	spec.Topics = []v1.Topic{v1.TopicService}
	for _, c := range []struct{ desiredLater, lines int }{{1, 2}, {0, 0}} {
		inSite(t, spec, func(t *testing.T, s *site) {
			s.answer(errors.New("no route"))
			s.put(service(1))
			s.put(service(c.desiredLater))
			s.answer(nil)
			s.put()
			if len(s.sent) == 0 || len(s.sent[0].Logs[0]) != c.lines {
				t.Errorf("%+v: sent %+v", c, s.sent)
			}
		})
	}
}
