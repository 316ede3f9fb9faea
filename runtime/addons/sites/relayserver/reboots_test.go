package relayserver

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/addons/sites/fleet"
	"warren.io/warren/runtime/addons/sites/relay"
	"warren.io/warren/runtime/addons/sites/relay/relaytest"
	"warren.io/warren/runtime/policy/batches"
)

// rebooter is a site that asks for one turn.
type rebooter struct {
	f       *fixture
	link    *relay.Link
	request batches.Request
	verdict atomic.Value
	// reboot is called once, when the turn comes.
	reboot   func(*rebooter)
	once     sync.Once
	powerOff func()
	refusals atomic.Int32
	stop     atomic.Int64
}

func (f *fixture) rebooter(name string, reboot func(*rebooter)) *rebooter {
	token := must(f.admin.AddSite(f.t.Context(), name, false))
	r := &rebooter{f: f, reboot: reboot, link: relaytest.NewLink(token, relaytest.NewAuthority().Issue("a", v1.RoleManager))}
	r.link.StoreTurn, r.request = r.Store, batches.Request{Number: 1, Phase: batches.Asking, Node: "a"}
	r.refusals.Store(1) // as if the first commit failed
	r.report()
	ctx, cancel := context.WithCancel(f.t.Context())
	r.powerOff = cancel
	f.background(func(context.Context) { r.link.Run(ctx) })
	return r
}

func (r *rebooter) report() {
	summary := fleet.Summary{Facts: fleet.Facts{Verdict: "Healthy", Serving: fleet.Serves}, Reboot: r.request}
	r.f.expect(r.link.Reporter.SetSummary(must(json.Marshal(summary))), "")
}

func (r *rebooter) Store(_ context.Context, a batches.Answer) error {
	if r.refusals.Add(-1) >= 0 {
		return errors.New("no leader")
	}
	r.stop.Store(int64(a.Stop))
	r.verdict.Store(a.Verdict)
	if a.Verdict == batches.Go {
		r.once.Do(func() { r.reboot(r) })
	}
	return nil
}

func (r *rebooter) comeBack() {
	r.request.Phase, r.request.Last = batches.Ended, batches.Result{Number: 1, Outcome: batches.Booted}
	r.report()
}

func (f *fixture) awaitVerdicts(all []*rebooter, verdict batches.Verdict, want int) {
	f.t.Helper()
	f.await(fmt.Sprint(want, " times ", verdict), func() bool {
		return len(slices.DeleteFunc(slices.Clone(all), func(r *rebooter) bool { return r.verdict.Load() != verdict })) == want
	})
}

func TestBadKernelSilencesOneOf200Sites(t *testing.T) {
	if testing.Short() {
		t.Skip("opens 200 links")
	}
	f := newFixture(t, 0)
	f.config.RebootTimeout = time.Second
	f.restart()
	var silent atomic.Int32
	var isMended atomic.Bool
	var all []*rebooter
	for i := range 200 {
		all = append(all, f.rebooter(fmt.Sprint("shop-", i), func(r *rebooter) {
			if isMended.Load() {
				r.comeBack()
				return
			}
			silent.Add(1)
			r.powerOff()
		}))
	}
	f.awaitVerdicts(all, batches.Stopped, 199)
	f.config.RebootTimeout = time.Hour
	f.restart()
	stop := must(f.admin.Reboots(t.Context())).Stop
	if silent.Load() != 1 || len(stop.Sites) != 1 {
		t.Fatalf("%d are silent, stop = %+v; want one", silent.Load(), stop)
	}
	if got := must(f.admin.Site(t.Context(), stop.Sites[0])).RebootTurn; got != batches.Lost {
		t.Errorf("RebootTurn = %q, want Lost", got)
	}

	user := must(f.login(must(f.admin.Invite(t.Context(), "bob", false))))
	limited := must(f.login(must(f.admin.InviteLimited(t.Context(), "carl"))))
	f.expect(errorOf(user.Reboots(t.Context())), "")
	f.expect(errorOf(limited.Reboots(t.Context())), relay.Forbidden) // it names sites
	f.expect(errorOf(user.ResumeReboots(t.Context())), relay.Forbidden)
	f.expect(errorOf(limited.ResumeReboots(t.Context())), relay.Forbidden)
	isMended.Store(true)
	for _, wasStopped := range []bool{true, false} {
		if was := must(f.admin.ResumeReboots(t.Context())); was.Stop.IsInForce() != wasStopped {
			t.Errorf("before the resume: %+v, want stopped = %t", was, wasStopped)
		}
	}
	f.awaitVerdicts(all, batches.Go, 200)
}

func TestNoTurnThatIsNotOnDisk(t *testing.T) {
	f := newFixture(t, 0)
	f.expect(os.MkdirAll(f.file(rebootsFile+"/in-the-way"), 0o700), "")
	r := f.rebooter("north", func(*rebooter) {})
	f.awaitVerdicts([]*rebooter{r}, batches.Wait, 1)
	f.expect(os.RemoveAll(f.file(rebootsFile)), "")
	f.restart()
	f.awaitVerdicts([]*rebooter{r}, batches.Go, 1)
}

func TestDamagedRebootsAreStopped(t *testing.T) {
	f := newFixture(t, 0)
	f.expect(os.WriteFile(f.file(rebootsFile), []byte(`{"stop": {"si`), 0o600), "")
	f.restart()
	r := f.rebooter("north", func(*rebooter) {})
	f.awaitVerdicts([]*rebooter{r}, batches.Stopped, 1)
	metrics := httptest.NewRecorder()
	f.MetricsHandler().ServeHTTP(metrics, httptest.NewRequest(http.MethodGet, "/metrics", nil))
	if !strings.Contains(metrics.Body.String(), "\nwarren_relay_reboots_stopped 1\n") {
		t.Errorf("the metrics lack the stop:\n%s", metrics.Body)
	}
	must(f.admin.ResumeReboots(t.Context()))
	f.awaitVerdicts([]*rebooter{r}, batches.Go, 1)
}

func TestSiteThatNeverAskedBringsBackALostStop(t *testing.T) {
	f := newFixture(t, 0)
	f.expect(os.WriteFile(f.file(rebootsFile), []byte(`{"stop": {"since": "2020-01-01T00:00:00Z", "sites": ["north"]}}`), 0o600), "")
	f.restart()
	since := f.RebootStop().Since
	idle := f.rebooter("south", func(*rebooter) {})
	idle.request = batches.Request{}
	idle.report()
	f.await("that the site knows of the stop", func() bool { return idle.stop.Load() != 0 })
	idle.request.Stop = batches.StopID(idle.stop.Load())
	idle.report()

	f.expect(os.Remove(f.file(rebootsFile)), "")
	f.restart()
	f.await("the stop", func() bool { return f.RebootStop().Since.Equal(since) })
	if cause := f.RebootStop().Cause(); !strings.HasPrefix(cause, "south reports a stop") {
		t.Errorf("cause = %q", cause)
	}
	must(f.admin.ResumeReboots(t.Context()))
	f.await("that the site hears of the resume", func() bool { return idle.stop.Load() == 0 })
	f.restart() // the site still reports the stop
	f.await("its report", func() bool { return fleet.SightingOf(must(f.admin.Site(t.Context(), "south"))).Request.Stop != 0 })
	f.awaitVerdicts([]*rebooter{f.rebooter("west", func(*rebooter) {})}, batches.Go, 1)
}
