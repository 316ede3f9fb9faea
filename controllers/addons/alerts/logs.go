package alerts

import (
	"context"
	"slices"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

// LastLines returns up to n lines of the log that explains the failure of a service, a job or a source, or nil.
// revision is the number of a revision of the service, or empty.
type LastLines func(ctx context.Context, of meta.Key, revision string, n int) []string

// Limits for one message. A node that hangs must not hold up the news of it.
const (
	maxLogs     = 5
	logsTimeout = 8 * time.Second
)

// logQuery asks for the log that explains an alert.
type logQuery struct {
	alert    int // its index in the message
	of       meta.Key
	revision string
}

// logQueries returns the logs that the Notification wants with some alerts.
func (r *run) logQueries(alerts []v1.Alert) (all []logQuery) {
	if r.of.Spec.LogLines == 0 || r.Logs == nil {
		return nil
	}
	for i, a := range alerts {
		switch {
		case a.Type != v1.AlertFailure:
		case a.Cause.Kind == v1.JobKind.Name:
			all = append(all, logQuery{alert: i, of: a.Cause})
		case a.Topic == v1.TopicRollout:
			all = append(all, logQuery{alert: i, of: a.About, revision: a.Revision})
		case !r.stillFails(a): // the remaining queries find the present log, which does not explain a past failure
		case a.About.Kind == v1.ServiceKind.Name, a.Topic == v1.TopicJob,
			a.Topic == v1.TopicSource && a.Reason == v1.SourceUnhealthy:
			all = append(all, logQuery{alert: i, of: a.About})
		}
	}
	return all[:min(len(all), maxLogs)]
}

// stillFails reports whether the incident of an alert is open. A message may wait in the queue for days.
func (r *run) stillFails(a v1.Alert) bool {
	return slices.ContainsFunc(r.status.Incidents, func(x v1.Incident) bool {
		return isOpen(x) && subject{x.Topic, x.About} == subjectOf(a) && x.Began.Equal(a.Time)
	})
}

// fetchLogs returns the logs that can be had in time. They go only to the webhook, never into the store.
func (a *attempt) fetchLogs(ctx context.Context) map[int][]string {
	ctx, cancel := context.WithTimeout(ctx, logsTimeout)
	defer cancel()
	logs := map[int][]string{}
	for _, q := range a.queries {
		for _, line := range a.Logs(ctx, q.of, q.revision, a.logLines) {
			logs[q.alert] = append(logs[q.alert], oneLine(line))
		}
	}
	return logs
}
