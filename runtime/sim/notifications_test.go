package sim

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/store"
)

// notify creates a Notification.
func (w *Cluster) notify(topics ...v1.Topic) error {
	n := meta.New[v1.Notification]("office")
	n.Spec = v1.NotificationSpec{Site: "shop", URL: "https://office.invalid/", Topics: topics}
	return w.User(store.CreateOp(n))
}

func (w *Cluster) notification() *v1.NotificationStatus {
	o, _ := w.store.Get(context.Background(), meta.Key{Kind: v1.NotificationKind.Name, Name: "office"})
	return &o.(*v1.Notification).Status
}

// heard returns a condition: the webhook has got exactly these messages, each a list of alerts.
func (w *Cluster) heard(want ...string) func() error {
	return func() error {
		var got []string
		for _, m := range w.Webhook.Received {
			var alerts []string
			for _, a := range m.Alerts {
				alerts = append(alerts, fmt.Sprint(a.Type, " ", a.About.Name, " ", a.Reason))
			}
			got = append(got, strings.Join(alerts, ", "))
		}
		if !slices.Equal(got, want) {
			return fmt.Errorf("the webhook has %q, not %q; status: %+v", got, want, w.notification())
		}
		return nil
	}
}

// writesNothing runs the cluster, and fails if it commits anything.
func (w *Cluster) writesNothing(d time.Duration) error {
	before := w.Revision()
	if err := w.Run(d); err != nil || w.Revision() == before {
		return err
	}
	return fmt.Errorf("idling wrote %d commits", w.Revision()-before)
}

// TestSourcesAreReported: whichever way a release comes and whoever leads, the webhook hears once that it has failed, and of the recovery
// not when it is rolled back, but when a later one runs.
func TestSourcesAreReported(t *testing.T) {
	each(t, func(seed uint64) error {
		s := newSite(seed, []string{byGit, byKiosk, byBundle, byApply}[seed%4])
		s.checked, s.hold, s.killing = s.way == byApply || s.chance(500), s.chance(250), s.chance(300)
		topic, failure, recovery := v1.TopicSource, "Failure site Unhealthy", "Recovery site Recovered"
		switch {
		case s.way == byKiosk:
			failure, recovery = "Failure manifests Unhealthy", "Recovery manifests Recovered"
		case s.way == byApply && s.hold:
			topic, failure, recovery = v1.TopicRollout, "Failure web UpdateFailed", "Recovery web Recovered"
		case s.way == byApply:
			topic, failure, recovery = v1.TopicRollout, "Failure web RolledBack", "Recovery web Recovered"
		}
		err := allOf(
			func() error { return s.notify(topic) },
			func() error { return s.succeeds(first) },
			func() error { return s.deliver(release{image: "ends-at-once", config: "a", agent: "1"}) },
			func() error { return s.until(10*time.Minute, s.heard(failure)) },
			func() error { s.managers.ReplaceLeader(); return s.Run(3 * time.Minute) },
			s.heard(failure),
			func() error { return s.succeeds(second) },
			func() error { return s.until(3*time.Minute, s.heard(failure, recovery)) },
			func() error { return s.staysAs(s.heard(failure, recovery)) },
		)()
		if err != nil {
			return fmt.Errorf("seed %d: by %s (checked %t, hold %t, killing %t): %w", seed, s.way, s.checked, s.hold, s.killing, err)
		}
		return nil
	})
}

// notifying returns a cluster with a Notification, whose nodes are ready.
func notifying(t *testing.T, nodes int) *Cluster {
	t.Helper()
	w := New(Config{Seed: 1, Nodes: nodes, Lag: 100 * time.Millisecond, Managers: 3})
	mustAll(t, w.notify(), w.Run(time.Minute), w.heard()())
	return w
}

func mustAll(t *testing.T, all ...error) {
	t.Helper()
	if err := errors.Join(all...); err != nil {
		t.Fatal(err)
	}
}

func TestOutageIsOneMessage(t *testing.T) {
	w := notifying(t, 40)
	var down, up []string
	for i := range 40 {
		w.Cut(i, 5*time.Minute)
		mustAll(t, w.Run(500*time.Millisecond))
		down, up = append(down, fmt.Sprintf("Failure n%03d Down", i+1)), append(up, fmt.Sprintf("Recovery n%03d Recovered", i+1))
	}
	mustAll(t, w.Run(10*time.Minute), w.heard(strings.Join(down, ", "), strings.Join(up, ", "))(), w.writesNothing(3*time.Hour))
}

func TestRestartOfNodeIsNotReported(t *testing.T) {
	w := notifying(t, 2)
	w.Cut(0, 25*time.Second)
	mustAll(t, w.Run(10*time.Minute), w.heard()())
}

func TestFlappingNodeIsNoStorm(t *testing.T) {
	for _, period := range []time.Duration{20 * time.Second, time.Minute, 10 * time.Minute} {
		w := notifying(t, 2)
		for end := w.now.Add(4 * time.Hour); w.now.Before(end); {
			w.Cut(0, period)
			mustAll(t, w.Run(2*period))
		}
		if n := len(w.Webhook.Received); n == 0 || n > 7 {
			t.Errorf("down and up for %s each: %d messages in 4 hours", period, n)
		}
		mustAll(t, w.Run(61*time.Minute))
		if last := w.Webhook.Received[len(w.Webhook.Received)-1]; last.Alerts[0].Type != v1.AlertRecovery || last.Failing != 0 {
			t.Errorf("down and up for %s each: the last message is %+v", period, last)
		}
	}
}

func TestQueueOutlastsLinkAndLeaders(t *testing.T) {
	w := notifying(t, 3)
	w.Webhook.Err = errors.New("no route")
	for i := range 3 {
		w.Cut(i, 2*time.Minute)
		mustAll(t, w.Run(4*time.Minute))
		w.managers.ReplaceLeader()
	}
	mustAll(t, w.Run(time.Minute))
	before := len(w.Webhook.Requests)
	w.Webhook.Err = errors.New("timeout")
	mustAll(t, w.writesNothing(2*time.Hour))
	if n := len(w.Webhook.Requests) - before; n < 24 || n > 40 {
		t.Errorf("%d requests in 2 hours", n)
	}
	w.Webhook.Err = nil
	mustAll(t, w.Run(6*time.Minute), w.heard("Failure n001 Down",
		"Recovery n001 Recovered, Failure n002 Down, Recovery n002 Recovered, Failure n003 Down, Recovery n003 Recovered")())
	if st := w.notification(); len(st.Queue) > 0 || st.Sent != 2 || st.Conditions.Find(v1.ConditionReady).Status != meta.True {
		t.Errorf("status: %+v", st)
	}
}

func TestWebhookIsNotAskedSoonerThanItWants(t *testing.T) {
	w := notifying(t, 2)
	w.Webhook.Err = control.RetryAfter(errors.New("429"), 20*time.Minute)
	w.Cut(0, 2*time.Minute)
	mustAll(t, w.Run(30*time.Minute))
	if at := w.Webhook.Requests; len(at) != 2 || at[1].Sub(at[0]) < 20*time.Minute {
		t.Errorf("requests at %v", at)
	}
}
