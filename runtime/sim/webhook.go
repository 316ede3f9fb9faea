package sim

import (
	"context"
	"errors"
	"slices"
	"time"

	"warren.io/warren/controllers/addons/alerts"
)

// Webhook is the simulated receiver of all Notifications.
type Webhook struct {
	// Err is the answer to each request, or nil if it accepts messages.
	Err error
	// Requests has the time of each request, and Received the accepted messages. One with a known ID is accepted and ignored.
	Requests []time.Time
	Received []alerts.Message
}

// sender implements alerts.Sender for a leader.
type sender struct{ of *process }

// Send implements alerts.Sender.
func (s sender) Send(_ context.Context, _ alerts.Webhook, m alerts.Message) error {
	w := s.of.w
	hook := &w.Webhook
	if hook.Requests = append(hook.Requests, w.now); hook.Err != nil {
		return hook.Err
	}
	i := slices.IndexFunc(hook.Received, func(x alerts.Message) bool { return x.ID == m.ID })
	if i < 0 {
		hook.Received = append(hook.Received, m)
	} else if !slices.Equal(hook.Received[i].Alerts, m.Alerts) {
		w.fail("message %s was sent again with other alerts, which the receiver ignores", m.ID)
	}
	if w.chance(w.LostAnswers) {
		return errors.New("the answer is lost")
	}
	return nil
}
