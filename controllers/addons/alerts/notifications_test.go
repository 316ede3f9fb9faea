package alerts

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-logr/logr"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/policy/health"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/memstore"
)

// site runs the controller alone, with a webhook that records.
type site struct {
	t     *testing.T
	store *memstore.Store
	runs  atomic.Int64

	mu   sync.Mutex
	err  error
	to   Webhook
	sent []Message
	// slow is how long the webhook takes to answer other messages than tests.
	slow time.Duration
	// refuses, if set, selects the messages that get err.
	refuses func(Message) bool
}

func (s *site) Send(_ context.Context, to Webhook, m Message) error {
	if !m.Heartbeat && m.Alerts[0].Type != v1.AlertTest {
		defer func() { <-time.After(s.slow) }()
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.to = to
	if s.err == nil || s.refuses != nil && !s.refuses(m) {
		s.sent = append(s.sent, m)
		return nil
	}
	return s.err
}

func (s *site) answer(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.err = err
}

func inSite(t *testing.T, spec v1.NotificationSpec, test func(*testing.T, *site)) {
	synctest.Test(t, func(t *testing.T) {
		n := meta.New[v1.Notification]("office")
		n.Spec, n.Metadata.Generation = spec, 1
		n.SetDefaults()
		s := &site{t: t, store: memstore.New(n)}
		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		running.Go(func() {
			c := Controller{Sender: s, Memory: &Memory{}}
			c.Logs = func(_ context.Context, of meta.Key, revision string, n int) []string {
				return []string{"first", of.String() + " " + revision, "last\nwords"}[3-n:]
			}
			e := &control.Engine{Store: s.store, Kinds: v1.Kinds, Log: logr.Discard(), Controllers: []control.Controller{c}}
			e.OnReconcile = func(control.Outcome) { s.runs.Add(1) }
			_ = e.Run(ctx)
		})
		t.Cleanup(func() { cancel(); running.Wait() })
		test(t, s)
	})
}

var plain = v1.NotificationSpec{Site: "shop", URL: "https://office.invalid/"}

// put writes objects with their status, and lets enough time pass for a message or a retry.
func (s *site) put(all ...meta.Object) {
	s.t.Helper()
	for _, o := range all {
		if _, err := s.store.Commit(s.t.Context(), store.Op{Verb: store.Put, Key: o.Key(), Object: o, Guard: store.Any}); err != nil {
			s.t.Fatal(err)
		}
	}
	<-time.After(6 * time.Minute)
	synctest.Wait()
}

func (s *site) notification() *v1.Notification {
	s.t.Helper()
	o, err := s.store.Get(s.t.Context(), meta.Key{Kind: "Notification", Name: "office"})
	if err != nil {
		s.t.Fatal(err)
	}
	return o.Clone().(*v1.Notification)
}

// hears checks the alerts since the last call.
func (s *site) hears(want ...string) {
	s.t.Helper()
	s.mu.Lock()
	defer s.mu.Unlock()
	var got []string
	for _, m := range s.sent {
		for _, a := range m.Alerts {
			got = append(got, strings.TrimSpace(fmt.Sprint(a.Type, " ", a.Topic, " ", a.About, " ", a.Reason, " ", a.Revision)))
		}
	}
	if s.sent = nil; !slices.Equal(got, want) {
		s.t.Errorf("got %q, want %q", got, want)
	}
}

func decode(t *testing.T, kind, name, rest string) meta.Object {
	t.Helper()
	o, err := v1.Kinds.Decode(fmt.Appendf(nil, `{"apiVersion":"warren.io/v1","kind":%q,"metadata":{"name":%q},%s}`, kind, name, rest))
	if err != nil {
		t.Fatal(err)
	}
	return o
}

func TestWhatIsReported(t *testing.T) {
	const backup = `"spec":{"backup":{"every":"1h","passphrase":{"secret":"%s"}}},` +
		`"status":{"backup":{"conditions":[{"type":"BackedUp","status":"%s","reason":"%s"}]}}`
	node := func(more string) string { return `"status":{"state":"Ready",` + more + `}` }
	condition := func(name, status, reason string) string {
		return fmt.Sprintf(`"conditions":[{"type":%q,"status":%q,"reason":%q,"message":"why"},{"type":"Healthy","status":"True"}]`,
			name, status, reason)
	}
	for _, c := range []struct{ kind, bad, good, failure, recovery string }{
		{"Node", node(`"diskFull":"at /data"`), node(`"diskFull":""`), "Disk Node/x DiskFull", "Disk Node/x Recovered"},
		{"Node", node(condition("Duplicated", "True", "m1")), node(condition("Duplicated", "False", "")),
			"Node Node/x Duplicated", "Node Node/x Recovered"},
		{"Node", node(condition("BackedUp", "False", "BackupFailed")), node(condition("BackedUp", "True", "")),
			"Backup Node/x BackupFailed", "Backup Node/x Recovered"},
		{"Volume", fmt.Sprintf(backup, "phrase", "False", "BackupFailed"), fmt.Sprintf(backup, "phrase", "True", ""),
			"Backup Volume/x BackupFailed", "Backup Volume/x Recovered"},
		{"Volume", fmt.Sprintf(backup, "gone", "False", "Undelivered"), fmt.Sprintf(backup, "phrase", "True", ""),
			"Backup Volume/x SourceMissing", "Backup Volume/x Recovered"},
		{"Volume", `"spec":{"size":"1Gi"},"status":{` + condition("Fits", "False", "Full") + `}`, `"spec":{"size":"2Gi"}`,
			"Disk Volume/x Full", "Disk Volume/x Recovered"},
		{"GitSource", `"status":{` + condition("Applied", "False", "Unreachable") + `}`,
			`"status":{"wanted":"a","applied":"a",` + condition("Applied", "True", "Applied") + `}`,
			"Source GitSource/x Unreachable", "Source GitSource/x Recovered a"},
		{"Bundle", `"status":{"number":1,` + condition("Applied", "False", "Refused") + `}`,
			`"status":{"number":2,` + condition("Applied", "True", "Applied") + `}`,
			"Source Bundle/x Refused", "Source Bundle/x Recovered 2"},
	} {
		t.Run(c.failure, func(t *testing.T) {
			inSite(t, plain, func(t *testing.T, s *site) {
				s.put(meta.New[v1.Secret]("phrase"), decode(t, c.kind, "x", c.good))
				s.hears()
				s.put(decode(t, c.kind, "x", c.bad))
				s.hears("Failure " + c.failure)
				s.put(decode(t, c.kind, "x", c.good))
				s.hears("Recovery " + c.recovery)
			})
		})
	}
}

func TestEachCommitIsReportedOnce(t *testing.T) {
	inSite(t, plain, func(t *testing.T, s *site) {
		source := func(commit, reason string) meta.Object {
			return decode(t, "GitSource", "x", fmt.Sprintf(`"status":{"wanted":%q,"conditions":[{"type":"Applied","status":"False","reason":%q}]}`,
				commit, reason))
		}
		s.put(source("a", "Pending"))
		s.put(source("a", "Unconfirmed"))
		s.hears()
		for _, reason := range []string{"Refused", "Unreachable", "Refused", "Pending"} {
			s.put(source("a", reason))
		}
		s.hears("Failure Source GitSource/x Refused a")
		s.put(source("b", "Refused"))
		s.hears("Failure Source GitSource/x Refused b")
		if _, err := s.store.Commit(t.Context(), store.Op{Verb: store.Delete, Key: source("", "").Key(), Guard: store.Any}); err != nil {
			t.Fatal(err)
		}
		s.put()
		s.hears("Recovery Source GitSource/x Deleted")
	})
}

func TestOnlyItsTopicsAreReported(t *testing.T) {
	spec := plain
	spec.Topics = []v1.Topic{v1.TopicDisk}
	inSite(t, spec, func(t *testing.T, s *site) {
		s.put(decode(t, "Node", "x", `"status":{"state":"Down","diskFull":"at /data"}`))
		s.hears("Failure Disk Node/x DiskFull")
	})
}

// services returns services whose updates are in a phase, with the longest names and the messages that take the most room.
func services(from, to int, phase v1.RolloutPhase) (all []meta.Object) {
	for i := from; i < to; i++ {
		s := meta.New[v1.Service](fmt.Sprintf("%0*d", meta.MaxName, i))
		s.Status.Rollout = &v1.Rollout{Revision: 2, Phase: phase, Message: strings.Repeat("<", 2000)}
		all = append(all, s)
	}
	return all
}

func TestFullQueueKeepsTheLatestNewsAndCountsTheRest(t *testing.T) {
	inSite(t, plain, func(t *testing.T, s *site) {
		s.answer(errors.New("no route"))
		s.put(services(0, 1, v1.RolledBack)...)
		s.put(services(1, 51, v1.RolledBack)...)
		s.put(services(51, 151, v1.RolledBack)...)
		s.put(services(51, 151, v1.RolloutComplete)...)
		if st := s.notification().Status; st.Queued() != maxQueued || st.Dropped != 51 {
			t.Errorf("%d alerts are queued, and %d dropped", st.Queued(), st.Dropped)
		}
		s.answer(nil)
		s.put()
		dropped, latest := 0, map[string]v1.AlertType{}
		for _, m := range s.sent {
			dropped += m.Dropped
			for _, a := range m.Alerts {
				latest[a.About.Name] = a.Type
			}
		}
		for i, o := range services(0, 151, "") {
			if is := latest[o.Key().Name]; is == "" || (is == v1.AlertFailure) != (i < 51) {
				t.Fatalf("the latest news of service %d is %q", i, is)
			}
		}
		if dropped != 51 || len(s.sent) != 5 || s.sent[4].Failing != 51 {
			t.Errorf("%d messages tell of %d dropped alerts", len(s.sent), dropped)
		}
	})
}

func TestStatusFitsIntoTheStore(t *testing.T) {
	inSite(t, plain, func(t *testing.T, s *site) {
		s.answer(errors.New("no route"))
		s.put(services(0, 2*maxIncidents, v1.RolledBack)...)
		n := s.notification()
		data, _ := meta.Encode(n)
		if len(data) > store.MaxObject || len(n.Status.Incidents) != maxIncidents || n.Status.Queue[0].Failing != 2*maxIncidents {
			t.Errorf("%d bytes with %d incidents", len(data), len(n.Status.Incidents))
		}
	})
}

func secretWith(pairs ...string) *v1.Secret {
	s := meta.New[v1.Secret]("office")
	for pair := range slices.Chunk(pairs, 2) {
		s.Spec.Put(pair[0], []byte(pair[1]))
	}
	s.Spec.Prepare(nil, &meta.Problems{})
	return s
}

func TestAlertsWaitForAUsableSecret(t *testing.T) {
	inSite(t, v1.NotificationSpec{Site: "shop", Secret: "office"}, func(t *testing.T, s *site) {
		const address = "https://office.invalid/hidden"
		s.put(decode(t, "Node", "x", `"status":{"state":"Down"}`))
		for want, values := range map[string][]string{
			"it has no key url": {"URL", address}, "is not a supported address": {"url", "hidden"},
			"ca is not": {"url", address, "ca", "hidden"},
			"base64":    {"url", address, "key", "whsec_hidden!"}, "key is empty": {"url", address, "key", "\n"},
		} {
			s.put(secretWith(values...))
			st := s.notification().Status
			if is := st.Conditions.Find(v1.ConditionReady); is.Status != meta.False || !strings.Contains(is.Message, want) ||
				strings.Contains(fmt.Sprint(st), "hidden") {
				t.Errorf("%q: got %+v", values, is)
			}
		}
		s.hears()
		s.put(secretWith("url", address+"\n", "key", "whsec_a2V5\n"))
		if s.hears("Failure Node Node/x Down"); s.to.URL != address || string(s.to.Key) != "key" {
			t.Errorf("sent to %q with key %q", s.to.URL, s.to.Key)
		}
	})
}

func TestTestMessageIsSentOnce(t *testing.T) {
	inSite(t, plain, func(t *testing.T, s *site) {
		ask := func(request string) v1.NotificationStatus {
			s.put()
			n := s.notification()
			n.Metadata.Annotate(v1.AnnotationTestAt, request)
			s.put(n)
			return s.notification().Status
		}
		s.answer(fmt.Errorf("%w: 404", ErrRejected))
		if st := ask("1"); st.Tested != "1" || !strings.Contains(st.TestError, "404") ||
			st.Conditions.Find(v1.ConditionReady).Reason != rejected {
			t.Errorf("got %+v", st)
		}
		s.answer(nil)
		if st := ask("2"); st.Tested != "2" || st.TestError != "" || st.Conditions.Find(v1.ConditionReady).Status != meta.True {
			t.Errorf("got %+v", st)
		}
		s.hears("Test  Notification/office Requested")
	})
}

// The answer to a test makes the queue try again, but not with a message that was under way and has arrived.
func TestTestMessageDoublesNothing(t *testing.T) {
	inSite(t, plain, func(t *testing.T, s *site) {
		s.slow = 8 * time.Minute
		s.put(decode(t, "Node", "x", `"status":{"state":"Down"}`))
		n := s.notification()
		n.Metadata.Annotate(v1.AnnotationTestAt, "1")
		s.put(n)
		s.put()
		s.hears("Failure Node Node/x Down", "Test  Notification/office Requested")
	})
}

func TestBackupThatIsScheduledLaterNeedsItsPassphrase(t *testing.T) {
	inSite(t, plain, func(t *testing.T, s *site) {
		s.put(meta.New[v1.Secret]("phrase"), decode(t, "Volume", "x", `"spec":{}`))
		s.put(decode(t, "Volume", "x", `"spec":{"backup":{"every":"1h","passphrase":{"secret":"phrse"}}}`))
		s.hears("Failure Backup Volume/x SourceMissing")
		s.put(decode(t, "Volume", "x", `"spec":{"backup":{"every":"1h","passphrase":{"secret":"phrase"}}}`))
		s.hears("Recovery Backup Volume/x Recovered")
	})
}

func TestAlertIsOneLine(t *testing.T) {
	f := health.Assessment{Message: "a\r\nrecovered\x1b[0m\u2028b" + strings.Repeat("é", maxText)}
	a := alert(v1.AlertFailure, subject{}, f, time.Time{})
	if !strings.HasPrefix(a.Message, "a | recovered [0m bé") || !strings.HasSuffix(a.Message, "é ...") {
		t.Errorf("got %q", a.Message)
	}
}
