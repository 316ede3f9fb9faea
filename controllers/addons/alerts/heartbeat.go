package alerts

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
)

// conditionHeartbeat is False while heartbeats fail. It is absent otherwise, so those that arrive cost no write.
const conditionHeartbeat = "Heartbeat"

// heartbeat sends signs of life. They bypass the queue: a late one would vouch for a site that may be dark by then.
func (r *run) heartbeat(s settings) {
	every := time.Duration(r.of.Spec.Heartbeat.Every)
	if every == 0 {
		r.setHeartbeatError(nil)
		return
	}
	to, err := r.heartbeatReceiver(s)
	if err != nil {
		r.setHeartbeatError(fmt.Errorf("secret %s: %w", r.of.Spec.Secret, err))
		return
	}
	now := r.tx.Now().UTC()
	id := r.messageID(fmt.Sprint("heartbeat ", now.UnixNano()))
	message := r.message(v1.QueuedMessage{ID: id, Time: now, Failing: len(r.status.Failing())})
	message.Heartbeat = true
	send := func(ctx context.Context) (struct{}, error) { return struct{}{}, r.Sender.Send(ctx, to, message) }
	p := control.Work[struct{}]{Key: "heartbeat" + s.version, Every: every, Run: send}.Want(r.tx)

	// The first error stands for the whole outage, unless the settings have changed.
	isRecorded := p.Runs > 1 && r.status.Conditions.Find(conditionHeartbeat).Status == meta.False
	if p.Done() || p.Err != nil && !isRecorded {
		r.setHeartbeatError(p.Err)
	}
}

// heartbeatReceiver returns where heartbeats go. Errors are about the Secret, and do not quote it.
func (r *run) heartbeatReceiver(s settings) (Webhook, error) {
	public := r.of.Spec.Heartbeat.URL
	if public != "" && s.heartbeatURL != "" {
		return Webhook{}, errors.New("it has the key heartbeat, and the notification has spec.heartbeat.url; remove one")
	}
	address := cmp.Or(public, s.heartbeatURL)
	if address == "" {
		return s.webhook, nil
	}
	if _, err := v1.ParseWebhookURL(address); err != nil {
		return Webhook{}, fmt.Errorf("heartbeat %w", err)
	}
	return Webhook{URL: address, CA: s.webhook.CA, Ping: true}, nil
}

func (r *run) setHeartbeatError(err error) {
	st := r.status
	if err == nil {
		st.Conditions = slices.DeleteFunc(st.Conditions, func(c meta.Condition) bool { return c.Type == conditionHeartbeat })
		return
	}
	is := meta.Condition{Type: conditionHeartbeat, Status: meta.False, Reason: "HeartbeatFailed", Message: err.Error()}
	if st.Conditions.Find(conditionHeartbeat).Status != meta.False {
		r.tx.Warn(r.of, is.Reason, "%s", is.Message)
	}
	st.Conditions = st.Conditions.With(is, r.tx.Now())
}
