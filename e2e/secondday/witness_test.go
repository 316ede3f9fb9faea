//go:build e2e

package secondday

import (
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"sync"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
	"warren.io/warren/e2e/testbed"
)

const (
	// officeAddress is in the manager's network namespace.
	officeAddress = "127.0.0.1:8089"
	alertDelay    = time.Second
	// noticeTime is how long the cluster may take to report that a service has stopped or begun to serve.
	noticeTime = time.Minute
)

// office receives the site's notifications.
type office struct {
	server *http.Server

	mu       sync.Mutex
	opened   time.Time // when the manager last started
	messages []string  // their IDs
	alerts   []receivedAlert
}

type receivedAlert struct {
	v1.Alert
	received time.Time
}

// listen is called at each start of the manager, since a reboot replaces its network.
func (o *office) listen(t *testing.T, on *testbed.Host) error {
	if o.server == nil {
		t.Cleanup(func() { _ = o.server.Close() })
	} else {
		_ = o.server.Close()
	}
	server := &http.Server{Handler: o, ReadHeaderTimeout: noticeTime}
	o.server = server
	o.mu.Lock()
	o.opened = time.Now()
	o.mu.Unlock()
	return on.Do(func() error {
		l, err := net.Listen("tcp4", officeAddress)
		if err == nil {
			go func() { _ = server.Serve(l) }()
		}
		return err
	})
}

func (o *office) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var m struct{ Data struct{ Alerts []v1.Alert } }
	if err := json.NewDecoder(r.Body).Decode(&m); err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	id := r.Header.Get("webhook-id")
	if slices.Contains(o.messages, id) {
		return
	}
	o.messages = append(o.messages, id)
	for _, a := range m.Data.Alerts {
		o.alerts = append(o.alerts, receivedAlert{a, time.Now()})
	}
}

func (o *office) openFor() time.Duration {
	o.mu.Lock()
	defer o.mu.Unlock()
	return time.Since(o.opened)
}

// latest returns the last alert on whether a service is up, and how long its recovery must last before it is posted.
func (o *office) latest(service string) (last receivedAlert, damping time.Duration) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, a := range o.alerts {
		if a.Topic != v1.TopicService || a.About.Name != service {
			continue
		}
		last = a
		if a.Type == v1.AlertFailure {
			damping = min(max(alertDelay, 4*damping), time.Hour)
		}
	}
	return last, damping
}

func (d *day) openOffice() {
	d.ctl("apply", "-f", d.write("office.yaml", fmt.Sprintf(`apiVersion: warren.io/v1
kind: Notification
metadata: {name: office}
spec: {site: shop, url: "http://%s/", delay: %s}
`, officeAddress, alertDelay)))
}

// startWitness checks an app each second for the rest of the day, whichever step is being taken.
func (d *day) startWitness(a *app) {
	var running sync.WaitGroup
	running.Go(func() {
		if err := d.witness(a); err != nil {
			d.T.Errorf("witness: %s %v", a.service(), err)
		}
	})
	d.T.Cleanup(running.Wait)
}

func (d *day) witness(a *app) error {
	// Requests and reports are not read at the same instant, so they may disagree just when a service returns.
	const maxDisagreements = 5
	disagreements, wantedSince := 0, time.Now()
	for tick := time.Tick(time.Second); ; {
		select {
		case <-d.T.Context().Done():
			return nil
		case <-tick:
		}
		serves, length := a.rows.availability()
		if !serves && !d.isWanted(a) {
			wantedSince = time.Now()
		}
		length = min(length, time.Since(wantedSince), d.office.openFor())
		var err error
		switch {
		case length <= noticeTime:
		case serves:
			err = d.checkReportedUp(a, length)
		default:
			err = d.checkReportedDown(a)
		}
		disagreements++
		if err == nil {
			disagreements = 0
		}
		if disagreements > maxDisagreements {
			return err
		}
	}
}

// isWanted reports whether the manager answers, and has a spec that asks for tasks of an app.
func (d *day) isWanted(a *app) bool {
	s := harness.Find[v1.Service](d.site.manager, "services", a.service())
	return s != nil && s.Metadata.Deleted.IsZero() && *s.Spec.Replicas > 0
}

// checkReportedUp returns an error if an app is posted as failed although it has served for some time.
func (d *day) checkReportedUp(a *app, served time.Duration) error {
	last, damping := d.office.latest(a.service())
	falseAlarm := served > time.Since(last.received)+noticeTime
	if last.Type == v1.AlertFailure && (falseAlarm || served > damping+noticeTime) {
		return fmt.Errorf("has served for %s, but is posted as failed: %s", served.Round(time.Second), last.Message)
	}
	return nil
}

// checkReportedDown returns an error unless an app is called healthy nowhere and has been posted.
func (d *day) checkReportedDown(a *app) error {
	if last, _ := d.office.latest(a.service()); last.Type != v1.AlertFailure {
		return errors.New("does not serve, and that has not been posted")
	}
	if why := d.why(a); healthy(why) {
		return fmt.Errorf("does not serve, but why says: %s", why)
	}
	s := harness.Find[v1.Service](d.site.manager, "services", a.service())
	if s == nil {
		return errors.New("cannot be read")
	}
	if s.Status.Conditions.Find(v1.ConditionAvailable).Status == meta.True {
		return errors.New("does not serve, but is Available")
	}
	set := harness.Find[v1.Set](d.site.manager, "sets", s.Metadata.Labels["warren.io/set"])
	if set != nil && set.Status.Conditions.Find(v1.ConditionHealthy).Status == meta.True {
		return fmt.Errorf("does not serve, but %s is Healthy", set.Key())
	}
	return nil
}

// awaitOutage waits until an app's requests fail and all reports say so, which spares a step the witness's minute.
func (d *day) awaitOutage(a *app) {
	d.T.Helper()
	d.Await(a.service()+" is down, posted, and called healthy nowhere", func() bool {
		serves, _ := a.rows.availability()
		return !serves && d.checkReportedDown(a) == nil
	})
}

// isCheckedSingle reports whether an app has a readiness check and a single replica.
func isCheckedSingle(a *app) bool { return !a.way.converted() && a.storage == oneVolume }

// hangsLater delivers a version that passes its update and then hangs. The one before serves again by itself.
func hangsLater(d *day, a *app) {
	d.awaitHealthySet(a)
	good := a.version
	a.version, a.hangs = d.next()+1, true
	d.deliver(a)
	d.awaitOutage(a)
	d.awaitRollback(a, good)
	a.version, a.hangs = good, false
	d.awaitNewRow(a)
	d.deliver(a)
}

const bank = `apiVersion: warren.io/v1
kind: Service
metadata: {name: bank}
spec: {image: "` + helloImage + `", ports: [{port: 8080}], readiness: {tcp: {port: 8080}}}
`

// outageInProbation delivers a version that migrates the rows, and takes away a service that it needs until it has
// failed often enough for a rollback. Only the new version can serve afterwards.
func outageInProbation(d *day, a *app) {
	d.awaitHealthySet(a)
	file := d.write("bank.yaml", bank)
	d.ctl("apply", "-f", file, "--wait")
	a.schema++
	a.needsBank = true
	change(d, a)
	d.settle(a)

	d.ctl("scale", "service/bank", "--replicas", "0")
	d.awaitOutage(a)
	d.Await(a.service()+" keeps failing", func() bool {
		return slices.ContainsFunc(d.tasks(a), func(t v1.Task) bool { return t.Status.Failures > 5 })
	})
	d.ctl("scale", "service/bank", "--replicas", "1")
	d.settle(a)
	d.awaitNewRow(a)

	a.needsBank = false
	change(d, a)
	d.settle(a)
	d.ctl("delete", "-f", file)
}
