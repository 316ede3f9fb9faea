package sites

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"strings"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	notifications "warren.io/warren/controllers/addons/alerts"
	"warren.io/warren/runtime/addons/sites/relay"
	"warren.io/warren/runtime/internal/chans"
	"warren.io/warren/runtime/internal/delay"
	"warren.io/warren/runtime/internal/osfile"
	"warren.io/warren/runtime/store/durable"
)

// postedReturns is what RunReturns has posted.
type postedReturns struct {
	Notices map[string]string `json:"notices"` // by site
	LastID  string            `json:"lastID"`  // as in record
}

// RunReturns posts the replaced boxes that return with unsaved data, until ctx ends. It keeps what it has posted in a
// file of its own, and may run beside Run.
func (n *notifier) RunReturns(ctx context.Context, file string) {
	posted := postedReturns{LastID: relay.NewSecret()}
	if err := osfile.ReadJSON(file, &posted); err != nil && !errors.Is(err, fs.ErrNotExist) {
		n.Log.Error(err, "cannot read which replaced boxes were posted; they will be posted again", "file", file)
	}
	for delay.Sleep(ctx, noticePause) {
		changed := n.Relay.Changed()
		if maps.Equal(n.returns(), posted.Notices) {
			chans.Wait(ctx, changed)
			continue
		}
		if !delay.Sleep(ctx, n.Delay) { // a box that was just refused is about to say what it has
			return
		}
		next, alerts := posted.after(n.returns())
		if len(alerts) == 0 {
			continue
		}
		message := v1.QueuedMessage{ID: next.LastID, Time: time.Now().UTC(), Failing: len(next.Notices), Alerts: alerts}
		if err := n.Send(ctx, notifications.Message{Site: n.Name, Notification: "relay", QueuedMessage: message}); err != nil {
			n.Log.Error(err, "cannot post a replaced box that has returned; retrying")
			continue
		}
		posted = next
		data, _ := json.Marshal(posted) // cannot fail
		if err := durable.Write(file, data); err != nil {
			n.Log.Error(err, "cannot record which replaced boxes were posted; a restart will post them again")
		}
	}
}

// returns describes the returned boxes, by site.
func (n *notifier) returns() map[string]string {
	all := map[string]string{}
	for _, s := range n.Relay.Sites() {
		var boxes []string
		for _, b := range s.ReturnedBoxes {
			boxes = append(boxes, b.Describe())
		}
		if len(boxes) > 0 {
			all[s.Name] = strings.Join(boxes, "; ") + "; " + relay.ReturnedRemedy(s.Name)
		}
	}
	return all
}

// after returns the alerts that lead from what was posted to the present notices, and the record after those.
func (p postedReturns) after(notices map[string]string) (next postedReturns, alerts []v1.Alert) {
	next = postedReturns{Notices: notices, LastID: p.LastID}
	sites := maps.Clone(notices)
	maps.Copy(sites, p.Notices)
	for _, site := range meta.SortedKeys(sites) {
		a := v1.Alert{Type: v1.AlertFailure, Time: time.Now().UTC(), Topic: v1.TopicVolume,
			About: meta.Key{Kind: "Site", Name: site}, Reason: "UnsavedData", Message: notices[site]}
		if a.Message == p.Notices[site] {
			continue
		}
		if a.Message == "" {
			a.Type, a.Message = v1.AlertRecovery, "the notice of its replaced box has ended"
		}
		alerts = append(alerts, a)
		next.LastID = "msg_" + relay.Hash(fmt.Sprintln(next.LastID, site, a.Message))[:32]
	}
	return next, alerts
}
