package metrics

import (
	"cmp"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/internal/metric"
	"warren.io/warren/runtime/policy/health"
)

var (
	sourceInfo = metric.Desc("warren_source_info", "1; the commit or bundle that the cluster has of a source, and the newest one.",
		"kind", "source", "applied", "wanted", "reason")
	sourceHealthy = metric.Desc("warren_source_healthy", "1 if the newest commit or bundle is applied and its services serve.",
		"kind", "source")
	sourceFailed = metric.Desc("warren_source_failed", "1 if the newest commit or bundle cannot be fetched, was refused or has failed.",
		"kind", "source")

	notificationReady   = metric.Desc("warren_notification_ready", "0 if a webhook has not accepted the last message.", "notification")
	notificationQueued  = metric.Desc("warren_notification_queued_alerts", "Alerts that wait for a webhook.", "notification")
	notificationSent    = metric.Desc("warren_notification_sent_total", "Messages that a webhook has accepted.", "notification")
	notificationDropped = metric.Desc("warren_notification_dropped_total", "Alerts lost to a full queue or rejected.", "notification")

	sourceDescs = []*prometheus.Desc{
		sourceInfo, sourceHealthy, sourceFailed, notificationReady, notificationQueued, notificationSent, notificationDropped,
		certificateExpiry, certificateFailing,
	}
)

func oneIf(yes bool) float64 {
	if yes {
		return 1
	}
	return 0
}

// collectSources reports each repository, bundle and kiosk directory, and each webhook.
func collectSources(s *control.Snapshot, out chan<- prometheus.Metric) {
	stateOf := func(o meta.Object) v1.SourceState {
		state, _ := health.StateOfSource(health.Input{Snapshot: s, Now: time.Now()}, o)
		return state
	}
	source := func(key meta.Key, applied string, state v1.SourceState) {
		out <- metric.Gauge(sourceInfo, 1, key.Kind, key.Name, applied, state.Revision, state.Applied.Reason)
		out <- metric.Gauge(sourceHealthy, oneIf(state.Healthy.Status == meta.True), key.Kind, key.Name)
		out <- metric.Gauge(sourceFailed, oneIf(state.Failed), key.Kind, key.Name)
	}
	for g := range each[v1.GitSource](s) {
		source(g.Key(), g.Status.Applied, stateOf(g))
	}
	for b := range each[v1.Bundle](s) {
		source(b.Key(), health.AppliedBundle(health.Input{Snapshot: s}, b), stateOf(b))
	}
	stored := setNamed(s, v1.KioskSet)
	kiosk := cmp.Or(stored, meta.New[v1.Set](v1.KioskSet))
	if state := stateOf(kiosk); stored != nil || state.Failed {
		source(kiosk.Key(), kiosk.Status.Applied.Name, state)
	}
	for o := range each[v1.Notification](s) {
		name, st := o.Key().Name, &o.Status
		out <- metric.Gauge(notificationReady, oneIf(st.Conditions.Find(v1.ConditionReady).Status != meta.False), name)
		out <- metric.Gauge(notificationQueued, float64(st.Queued()), name)
		out <- metric.Total(notificationSent, float64(st.Sent), name)
		out <- metric.Total(notificationDropped, float64(st.Dropped), name)
	}
}

func setNamed(s *control.Snapshot, name string) *v1.Set {
	o, _ := s.Get(meta.Key{Kind: v1.SetKind.Name, Name: name})
	set, _ := o.(*v1.Set)
	return set
}
