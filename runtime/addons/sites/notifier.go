package sites

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"time"

	"github.com/go-logr/logr"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	notifications "warren.io/warren/controllers/addons/alerts"
	"warren.io/warren/runtime/addons/sites/fleet"
	"warren.io/warren/runtime/addons/sites/relay"
	"warren.io/warren/runtime/internal/delay"
	"warren.io/warren/runtime/internal/osfile"
	"warren.io/warren/runtime/store/durable"
)

// This file lets a relay post the sites that cannot report for themselves, and their return.
//
// It has no queue. It compares the states that it has posted with the present ones, so that after an outage of its own
// it says only what is still true.

const (
	// redialTime is how long sites may take to notice that the relay has restarted.
	redialTime = 2 * time.Minute
	// noticePause lets changes add up, since each look reads all sites.
	noticePause = time.Second
	// removed is the state of a site that the relay has forgotten.
	removed fleet.State = notifications.ReasonDeleted
)

// notifiedRelay is the source of sites.
type notifiedRelay interface {
	Sites() []relay.Site
	// Changed returns a channel that is closed at the next change.
	Changed() <-chan struct{}
}

// notifier posts to one webhook.
type notifier struct {
	Relay notifiedRelay
	// Name stands for the relay in messages.
	Name string
	Send sendNotice
	// Delay is how long a state must last before it is posted.
	Delay time.Duration
	// File keeps what was posted across restarts.
	File string
	Log  logr.Logger

	posted  noticeRecord
	changes map[string]noticeChange // the sites whose state is not the posted one
	// lastChange is when a site last entered or left changes.
	lastChange time.Time
}

// noticeRecord is the content of the file.
type noticeRecord struct {
	Failing map[string]fleet.State `json:"failing"`
	// LastID is that of the last message. The next is derived from it, so a retry has the same ID and a relapse another.
	LastID string `json:"lastID"`
}

type noticeChange struct {
	state       fleet.State
	began, due  time.Time
	lastContact time.Time
}

// Run posts until ctx ends.
func (n *notifier) Run(ctx context.Context) {
	n.load()
	n.observe(max(n.Delay, redialTime))
	for delay.Sleep(ctx, noticePause) {
		changed := n.Relay.Changed()
		n.observe(n.Delay)
		var timer <-chan time.Time
		if len(n.changes) > 0 {
			wait := time.Until(n.nextPost())
			if wait <= 0 {
				n.post(ctx)
				continue
			}
			timer = time.After(wait)
		}
		select {
		case <-changed:
		case <-timer:
		case <-ctx.Done():
		}
	}
}

func (n *notifier) load() {
	n.posted = noticeRecord{LastID: relay.NewSecret()}
	err := osfile.ReadJSON(n.File, &n.posted)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		n.Log.Error(err, "cannot read which sites were posted; silent ones will be posted again", "file", n.File)
	}
}

// observe updates changes. New ones are due after a wait.
func (n *notifier) observe(wait time.Duration) {
	now := time.Now()
	changes := map[string]noticeChange{}
	for name := range n.posted.Failing {
		changes[name] = noticeChange{state: removed}
	}
	for _, s := range n.Relay.Sites() {
		switch state := fleet.StateOf(s); state {
		case fleet.Pending:
		case cmp.Or(n.posted.Failing[s.Name], fleet.Connected):
			delete(changes, s.Name)
		default:
			changes[s.Name] = noticeChange{state: state, lastContact: s.LastContact}
		}
	}
	for name, c := range changes {
		c.began, c.due = now, now.Add(wait)
		// A site that alternates between two failures keeps its clock, or it would never be posted.
		if was, ok := n.changes[name]; ok && isFailure(was.state) == isFailure(c.state) {
			c.began, c.due = was.began, was.due
		}
		changes[name] = c
	}
	if !maps.EqualFunc(changes, n.changes, func(a, b noticeChange) bool { return a.due.Equal(b.due) }) {
		n.lastChange = now
	}
	n.changes = changes
}

func isFailure(s fleet.State) bool { return s != fleet.Connected && s != removed }

// nextPost waits for a wave of changes to end, so that it makes one message. It adds at most one Delay for that.
func (n *notifier) nextPost() time.Time {
	var first time.Time
	for _, c := range n.changes {
		if first.IsZero() || c.due.Before(first) {
			first = c.due
		}
	}
	untilQuiet := n.lastChange.Add(n.Delay).Sub(first)
	return first.Add(min(max(untilQuiet, 0), n.Delay))
}

// post sends the changes that are due in one message.
func (n *notifier) post(ctx context.Context) {
	now := time.Now()
	next := noticeRecord{Failing: map[string]fleet.State{}, LastID: n.posted.LastID}
	maps.Copy(next.Failing, n.posted.Failing)
	var alerts []v1.Alert
	for _, name := range meta.SortedKeys(n.changes) {
		c := n.changes[name]
		if c.due.After(now) {
			continue
		}
		alerts = append(alerts, c.alert(name))
		next.LastID = "msg_" + relay.Hash(fmt.Sprintln(next.LastID, name, c.state))[:32]
		next.Failing[name] = c.state
		if !isFailure(c.state) {
			delete(next.Failing, name)
		}
		c.due = now.Add(n.Delay) // for a retry
		n.changes[name] = c
	}
	message := notifications.Message{
		Site: n.Name, Notification: "relay",
		QueuedMessage: v1.QueuedMessage{ID: next.LastID, Time: now.UTC(), Failing: len(next.Failing), Alerts: alerts},
	}
	if err := n.Send(ctx, message); err != nil {
		n.Log.Error(err, "cannot post the state of sites; retrying", "sites", len(alerts))
		return
	}
	n.posted = next
	data, _ := json.Marshal(next) // cannot fail
	if err := durable.Write(n.File, data); err != nil {
		n.Log.Error(err, "cannot record which sites were posted; a restart will post them again")
	}
}

func (c noticeChange) alert(site string) v1.Alert {
	a := v1.Alert{
		Type: v1.AlertFailure, Time: c.began.UTC(), Topic: "Site", About: meta.Key{Kind: "Site", Name: site},
		Reason: string(c.state), Message: c.state.Cause(),
	}
	switch {
	case c.state == removed:
		a.Type, a.Message = v1.AlertRecovery, "it was removed from the relay"
	case c.state == fleet.Connected:
		a.Type, a.Message = v1.AlertRecovery, "it is connected and has a quorum"
	case c.state == fleet.Silent && !c.lastContact.IsZero():
		a.Message += "; the last contact was at " + c.lastContact.UTC().Format(time.RFC3339)
	}
	return a
}
