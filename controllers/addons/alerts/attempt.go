package alerts

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
)

// serverErrorAttempts is after how many attempts a message is suspected of causing the server's errors.
const serverErrorAttempts = 5

// attempt is one try to send the first message of the queue.
//
// A rejection does not say whether the message or the settings are at fault. So the queued alerts are then sent one by
// one. If the webhook accepts none, all stay. If it accepts one, the settings are right, and those before it that are
// rejected once more are dropped.
type attempt struct {
	Controller
	to       Webhook
	logLines int
	first    Message
	queries  []logQuery // for first
	singles  []Message  // one for each queued alert
	last     control.Progress[outcome]
}

// outcome is the result of an attempt. Alerts are named by alertID.
type outcome struct {
	arrived       bool // the first message, as a whole
	sent, dropped []string
	// tried are the alerts that were rejected singly, so that wrong settings do not cost 200 requests each time.
	tried map[string]bool
}

func (r *run) newAttempt(to Webhook) *attempt {
	a := &attempt{Controller: r.Controller, to: to, logLines: r.of.Spec.LogLines, first: r.message(r.of.Status.Queue[0])}
	a.queries = r.logQueries(a.first.Alerts)
	for _, m := range r.of.Status.Queue {
		for _, x := range m.Alerts {
			single := v1.QueuedMessage{ID: r.alertID(x), Time: m.Time, Failing: m.Failing, Alerts: []v1.Alert{x}}
			a.singles = append(a.singles, r.message(single))
		}
		if len(m.Alerts) > 0 {
			a.singles[len(a.singles)-1].Dropped = m.Dropped
		}
	}
	return a
}

func (r *run) alertID(a v1.Alert) string {
	return r.messageID(fmt.Sprintln(a.Type, a.Time.UnixNano(), a.Topic, a.About, a.Revision))
}

func (a *attempt) run(ctx context.Context) (outcome, error) {
	if a.last.Done() { // a new trigger repeats even work that has succeeded
		return a.last.Value, nil
	}
	first := a.first
	first.Logs = a.fetchLogs(ctx)
	err := a.Sender.Send(ctx, a.to, first)
	out := outcome{arrived: err == nil, tried: map[string]bool{}}
	maps.Copy(out.tried, a.last.Value.tried)
	canSendLess := len(a.singles) > 1 || len(first.Logs) > 0
	if !a.isRejection(err) || !canSendLess {
		return out, err
	}
	for i, m := range a.singles {
		isNewest := i == len(a.singles)-1 // always tried, since the webhook may have been repaired
		if out.tried[m.ID] && !isNewest {
			continue
		}
		switch err := a.Sender.Send(ctx, a.to, m); {
		case err == nil:
			return a.retryBefore(ctx, i), nil
		case !a.isRejection(err):
			return out, err
		}
		out.tried[m.ID] = true
	}
	return out, err
}

func (a *attempt) isRejection(err error) bool {
	return errors.Is(err, ErrRejected) || errors.Is(err, ErrServerError) && a.last.Runs >= serverErrorAttempts
}

// retryBefore gives the alerts before an accepted one their last try.
func (a *attempt) retryBefore(ctx context.Context, accepted int) outcome {
	out := outcome{sent: []string{a.singles[accepted].ID}}
	reachable := true
	for _, m := range a.singles[:accepted] {
		if subjectOf(m.Alerts[0]) == subjectOf(a.singles[accepted].Alerts[0]) {
			out.dropped = append(out.dropped, m.ID) // a failure must not arrive after its recovery
			continue
		}
		if !reachable {
			continue
		}
		switch err := a.Sender.Send(ctx, a.to, m); {
		case err == nil:
			out.sent = append(out.sent, m.ID)
		case a.isRejection(err):
			out.dropped = append(out.dropped, m.ID)
		default:
			reachable = false
		}
	}
	return out
}

// dequeue removes what a successful attempt has sent or dropped.
func (r *run) dequeue(out outcome) {
	st := r.status
	st.LastSent = r.tx.Now().UTC()
	if out.arrived {
		st.Queue = st.Queue[1:]
		st.Sent++
		return
	}
	st.Sent += int64(len(out.sent))
	st.Dropped += int64(len(out.dropped))
	var queue []v1.QueuedMessage
	for _, m := range st.Queue {
		var left []v1.Alert
		for _, a := range m.Alerts {
			switch id := r.alertID(a); {
			case slices.Contains(out.dropped, id):
				r.tx.Warn(r.of, "AlertDropped", "the webhook accepts other alerts, but not the one about %s", a.About)
			case !slices.Contains(out.sent, id):
				left = append(left, a)
			}
		}
		if len(left) > 0 {
			m.ID = r.messageID(m.ID)
			m.Alerts = left
			queue = append(queue, m)
		}
	}
	st.Queue = queue
}
