package sites

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	"github.com/go-logr/logr"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	notifications "warren.io/warren/controllers/addons/alerts"
	"warren.io/warren/runtime/addons/sites/relay"
	"warren.io/warren/runtime/internal/delay"
	"warren.io/warren/runtime/internal/osfile"
	"warren.io/warren/runtime/policy/batches"
	"warren.io/warren/runtime/store/durable"
)

// remindAfter is how often a stop is posted again, since the sites get no security updates meanwhile.
const remindAfter = 7 * 24 * time.Hour

// rebootNotices posts that the relay has stopped all reboots, and that they go on.
type rebootNotices struct {
	Stop    func() batches.Stop
	Changed func() <-chan struct{}
	// Name stands for the relay in messages.
	Name string
	Send sendNotice
	// Retry is the wait after a message has failed.
	Retry time.Duration
	// File keeps what was posted across restarts.
	File string
	Log  logr.Logger
}

// stopNotice is what a message says. It is zero if reboots go on.
type stopNotice struct {
	Since time.Time `json:"since,omitzero"`
	Weeks int       `json:"weeks,omitempty"`
}

// Run posts until ctx ends.
func (n rebootNotices) Run(ctx context.Context) {
	var posted stopNotice
	if err := osfile.IgnoreMissing(osfile.ReadJSON(n.File, &posted)); err != nil {
		n.Log.Error(err, "cannot read whether a stop of reboots was posted; it will be posted again", "file", n.File)
	}
	for delay.Sleep(ctx, noticePause) {
		changed, stop := n.Changed(), n.Stop()
		var due stopNotice
		var timer <-chan time.Time
		if stop.IsInForce() {
			age := max(time.Since(stop.Since), 0)
			due, timer = stopNotice{stop.Since, int(age / remindAfter)}, time.After(remindAfter-age%remindAfter)
		}
		if !due.Since.Equal(posted.Since) || due.Weeks != posted.Weeks {
			if err := n.post(ctx, posted, due, stop); err != nil {
				n.Log.Error(err, "cannot post the state of reboots; retrying")
				delay.Sleep(ctx, n.Retry)
				continue
			}
			posted = due
		}
		select {
		case <-changed:
		case <-timer:
		case <-ctx.Done():
		}
	}
}

func (n rebootNotices) post(ctx context.Context, posted, due stopNotice, stop batches.Stop) error {
	now := time.Now().UTC()
	alert := v1.Alert{
		Type: v1.AlertFailure, Time: stop.Since, Topic: "Reboots", About: meta.Key{Kind: v1.RelayKind.Name, Name: "reboots"},
		Reason: "RebootsStopped", Message: "no site reboots until you run warrenctl site reboots --resume: " + stop.Cause(),
	}
	failing := 1
	switch {
	case !stop.IsInForce():
		failing = 0
		alert.Type, alert.Time, alert.Reason, alert.Message = v1.AlertRecovery, now, "RebootsResumed", "sites reboot again"
	case due.Weeks > 0:
		alert.Reason = "RebootsOverdue"
		alert.Message = fmt.Sprintf("updates have waited for %d days, and %s", 7*due.Weeks, alert.Message)
	}
	id := "msg_" + relay.Hash(fmt.Sprintln(n.Name, posted.Since.UnixNano(), due.Since.UnixNano(), due.Weeks))[:32]
	err := n.Send(ctx, notifications.Message{
		Site: n.Name, Notification: "relay",
		QueuedMessage: v1.QueuedMessage{ID: id, Time: now, Failing: failing, Alerts: []v1.Alert{alert}},
	})
	if err != nil {
		return err
	}
	data, _ := json.Marshal(due) // cannot fail
	if err := durable.Write(n.File, data); err != nil {
		n.Log.Error(err, "cannot record that the state of reboots was posted; a restart will post it again")
	}
	return nil
}
