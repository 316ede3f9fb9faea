package sites

import (
	"cmp"
	"context"
	"encoding/json"
	"reflect"
	"slices"
	"strings"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/addons/signon"
	"warren.io/warren/runtime/addons/sites/fleet"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/internal/delay"
	"warren.io/warren/runtime/policy/batches"
	"warren.io/warren/runtime/policy/health"
	"warren.io/warren/runtime/store"
)

// This file keeps the summary current that a manager sends to the relay.

const (
	// summarySettle lets changes add up before they are assessed.
	summarySettle = time.Second
	// reassess is how often an unchanged snapshot is assessed, since health also depends on the time.
	reassess = 15 * time.Second
	// rewordAfter limits the traffic of a lasting failure whose message keeps changing, like a crash loop.
	rewordAfter = time.Minute
)

// These keep a summary below relay.MaxSummary.
const (
	maxItems = 5
	maxItem  = 64
	maxCause = 300
)

// summaryReporter follows the store of one manager.
type summaryReporter struct {
	Store store.Store
	// AddChecks adds what only this manager knows about itself.
	AddChecks func(*health.Input)
	// Voucher returns the zero value while the manager cannot make one.
	Voucher func(context.Context) fleet.Voucher
	// Send is called with each new summary.
	Send func([]byte)

	last   fleet.Summary
	sentAt time.Time
}

// Run reports until ctx ends.
func (r *summaryReporter) Run(ctx context.Context) {
	for {
		r.follow(ctx)
		if !delay.Sleep(ctx, summarySettle) {
			return
		}
		outdated := r.last
		outdated.Verdict = ""
		r.send(outdated)
	}
}

// follow returns when the store fails.
func (r *summaryReporter) follow(ctx context.Context) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	kinds := append(health.AssessedKinds(), v1.UpgradeKind.Name)
	objects, revision, err := r.Store.List(ctx)
	if err != nil {
		return
	}
	objects = slices.DeleteFunc(objects, func(o meta.Object) bool { return !slices.Contains(kinds, o.Key().Kind) })
	snapshot := control.NewSnapshot(v1.Kinds, objects, revision)
	isUnused := func(c store.Change) bool { return !slices.Contains(kinds, c.Key.Kind) }
	batches := r.Store.Watch(ctx, revision)
	timer := time.NewTimer(0)
	defer timer.Stop()
	for settling := true; ; {
		select {
		case b, ok := <-batches:
			if !ok || b.Err != nil {
				return
			}
			b.Changes = slices.DeleteFunc(slices.Clone(b.Changes), isUnused)
			snapshot = snapshot.With(b)
			if !settling {
				settling = true
				timer.Reset(summarySettle)
			}
		case <-timer.C:
			in := health.Input{Snapshot: snapshot, Now: time.Now()}
			r.AddChecks(&in)
			r.send(fleet.Summary{Facts: factsOf(in), Voucher: r.Voucher(ctx), Reboot: rebootRequestOf(in), Groups: groupsOf(snapshot)})
			settling = false
			timer.Reset(reassess)
		case <-ctx.Done():
			return
		}
	}
}

func (r *summaryReporter) send(s fleet.Summary) {
	compared := s
	if subject(s.Cause) == subject(r.last.Cause) && time.Since(r.sentAt) < rewordAfter {
		compared.Cause = r.last.Cause
	}
	if reflect.DeepEqual(compared, r.last) {
		return
	}
	r.last, r.sentAt = s, time.Now()
	data, _ := json.Marshal(s) // cannot fail
	r.Send(data)
}

func subject(cause string) string {
	object, _, _ := strings.Cut(cause, ":")
	return object
}

func factsOf(in health.Input) fleet.Facts {
	f := fleet.Facts{Verdict: health.Healthy.String(), Upgrade: upgradeOf(in.Snapshot)}
	in.Snapshot.Each(v1.NodeKind.Name, func(o meta.Object) bool {
		f.Releases = addItem(f.Releases, o.(*v1.Node).Status.Version)
		return true
	})
	slices.Sort(f.Releases)
	f.Reboots, f.MoreReboots = rebootsOf(in.Snapshot)
	for _, applied := range health.Applied(in) {
		f.Commits = addItem(f.Commits, applied.ID)
	}
	in.Snapshot.Each(v1.SetKind.Name, func(o meta.Object) bool {
		_, f.Probation = health.ProbationOf(o.(*v1.Set))
		return !f.Probation
	})
	findings := slices.DeleteFunc(health.Findings(in), isConnecting)
	f.Serving = servingOf(in, findings)
	for _, finding := range findings {
		if finding.Health >= health.Degraded {
			f.Problems++
		}
	}
	if len(findings) > 0 {
		worst, key := findings[0], findings[0].Key.Unwrap()
		f.Verdict = worst.Health.String()
		f.Cause = shorten(strings.ToLower(key.Kind)+"/"+key.Name+": "+worst.Aspects[0].Message, maxCause)
	}
	if next := pendingRevision(in.Snapshot); f.Cause != "" && !strings.Contains(f.Cause, next) {
		f.Cause = shorten(f.Cause, maxCause-len(next)) + "; next revision: " + next
	}
	return f
}

// rebootsOf has only what stays the same while a node waits, so that the wait costs no traffic.
func rebootsOf(snapshot *control.Snapshot) (longest []fleet.Reboot, more int) {
	var all []fleet.Reboot
	snapshot.Each(v1.NodeKind.Name, func(o meta.Object) bool {
		if since := o.(*v1.Node).Status.Reboot.RequiredSince; !since.IsZero() {
			all = append(all, fleet.Reboot{Node: shorten(o.Key().Name, maxItem), Since: since})
		}
		return true
	})
	slices.SortFunc(all, func(a, b fleet.Reboot) int { return cmp.Or(a.Since.Compare(b.Since), cmp.Compare(a.Node, b.Node)) })
	return all[:min(len(all), maxItems)], max(len(all)-maxItems, 0)
}

func groupsOf(snapshot *control.Snapshot) (ids []string) {
	o, _ := snapshot.Get(meta.Key{Kind: v1.ClusterKind.Name, Name: v1.ClusterName})
	if c, ok := o.(*v1.Cluster); ok && c.Spec.SingleSignOn != nil {
		for _, g := range c.Spec.SingleSignOn.Groups {
			ids = append(ids, signon.GroupID(c.Spec.SingleSignOn, g.Group))
		}
	}
	return ids
}

func rebootRequestOf(in health.Input) batches.Request {
	o, _ := in.Snapshot.Get(meta.Key{Kind: v1.RelayKind.Name, Name: v1.RelayName})
	r, _ := o.(*v1.Relay)
	return batches.SiteOf(r).Request(in.Now)
}

// pendingRevision says what the next revision of a set waits for, or is "". A worse finding must not hide that.
func pendingRevision(snapshot *control.Snapshot) (text string) {
	snapshot.Each(v1.SetKind.Name, func(o meta.Object) bool {
		set := o.(*v1.Set)
		if is, v := v1.StateOfSet(set).Applied, set.Spec.Wanted; is.Reason == v1.SourcePending {
			text = strings.TrimPrefix(strings.TrimPrefix(is.Message, v.About()+": "), v.Subject+": ")
			text, _, _ = strings.Cut(text, ";")
		}
		return text == ""
	})
	return shorten(text, maxItem)
}

// isConnecting reports whether a finding says that the link is not up yet. Whoever gets the summary knows better.
func isConnecting(f health.Finding) bool {
	return f.Key.Kind == v1.RelayKind.Name && f.Health == health.Progressing
}

func upgradeOf(snapshot *control.Snapshot) fleet.Upgrade {
	o, ok := snapshot.Get(meta.Key{Kind: v1.UpgradeKind.Name, Name: v1.UpgradeName})
	if !ok {
		return fleet.Upgrade{}
	}
	st := o.(*v1.Upgrade).Status
	if st.Phase == v1.UpgradeConfirmed && st.Upgraded == st.Nodes {
		return fleet.Upgrade{}
	}
	return fleet.Upgrade{Version: st.Version, Phase: string(st.Phase), Upgraded: st.Upgraded, Nodes: st.Nodes}
}

func addItem(list []string, item string) []string {
	item = shorten(item, maxItem)
	if item == "" || len(list) == maxItems || slices.Contains(list, item) {
		return list
	}
	return append(list, item)
}

func shorten(text string, limit int) string {
	if len(text) <= limit {
		return text
	}
	return strings.ToValidUTF8(text[:limit], "") + "..."
}
