package logship

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

// lossReason is a reason of the condition Lossless.
type lossReason string

const (
	lossRejected   lossReason = "Rejected"
	lossOverBudget lossReason = "OverBudget"
	lossDeleted    lossReason = "Deleted"
	lossGap        lossReason = "Gap"
)

const (
	// lossMemory is how long a loss is reported, so that a series of them is one incident.
	lossMemory = time.Hour
	// toleratedFailures in a row are not reported: a connection may have gone stale, or the receiver be restarting.
	toleratedFailures = 2
)

func (s *shipper) lose(reason lossReason, n int64) {
	if n == 0 {
		return
	}
	s.Clock.advance(s.node.uptime())
	s.Losses[reason] = s.Clock.Now
	switch reason {
	case lossRejected:
		s.Lines.Rejected += n
	case lossOverBudget:
		s.Lines.OverBudget += n
	case lossDeleted:
		s.Lines.Deleted += n
	case lossGap:
		s.Lines.Gaps += n
	}
}

// publish updates the report, and returns whether it has changed.
func (s *shipper) publish() bool {
	s.Lines.Waiting = 0
	for _, c := range s.Cursors {
		s.Lines.Waiting += c.waiting()
	}
	sending, lossless := s.sending(), s.lossless()
	sending.Type, lossless.Type = v1.ConditionSending, v1.ConditionLossless
	status := &v1.LogShipperStatus{
		Lines: s.Lines, BudgetUsed: meta.Bytes(s.Budget.Used), Conditions: meta.Conditions{sending, lossless},
		ObservedGeneration: s.object.Metadata.Generation,
	}
	if reflect.DeepEqual(s.report.Swap(status), status) {
		return false
	}
	s.OnChange()
	return true
}

func problem(reason, format string, args ...any) meta.Condition {
	return meta.Condition{Status: meta.False, Reason: reason, Message: fmt.Sprintf(format, args...)}
}

// sending has no status until the first attempts have shown whether the receiver works.
func (s *shipper) sending() meta.Condition {
	settings := &s.object.Spec.Settings
	switch {
	case s.setupErr != nil:
		return problem("InvalidCredentials", "cannot use secret %s: %v", settings.Credentials, s.setupErr)
	case s.Budget.isSpent(s.limit()):
		c := problem("BudgetSpent", "the daily budget of %s is spent, so lines wait", settings.DailyBudget)
		if s.sendErr != nil {
			c.Message += fmt.Sprintf("; the last attempt failed: %.300v", s.sendErr)
		}
		return c
	case s.failures > toleratedFailures || s.throttled:
		return problem("Unavailable", "cannot send, so lines wait: %.300v", s.sendErr)
	case s.readErr != nil:
		return problem("Unreadable", "cannot read a log: %v", s.readErr)
	case s.reached:
		return meta.Condition{Status: meta.True, Reason: "Sending", Message: "the last attempt has succeeded"}
	}
	if last := s.report.Load(); last != nil {
		return last.Conditions.Find(v1.ConditionSending)
	}
	return meta.Condition{}
}

func (s *shipper) lossless() meta.Condition {
	for _, reason := range []lossReason{lossRejected, lossOverBudget, lossDeleted, lossGap} {
		if _, ok := s.Losses[reason]; ok {
			return problem(string(reason), "in the last hour, %s", s.describe(reason))
		}
	}
	return meta.Condition{Status: meta.True, Reason: "Lossless", Message: "no line was dropped lately"}
}

func (s *shipper) describe(reason lossReason) string {
	switch reason {
	case lossRejected:
		return "the receiver has rejected lines; the node's own log has its answer"
	case lossDeleted:
		return "lines were rotated away or pruned before they could be sent"
	case lossGap:
		return "lines may have been deleted before they could be counted"
	}
	text := fmt.Sprintf("lines were dropped to keep the daily budget of %s", s.object.Spec.Settings.DailyBudget)
	if used := s.Budget.ByWorkload; len(used) > 0 {
		byUse := func(a, b string) int { return cmp.Compare(used[a], used[b]) }
		text += ", of which " + slices.MaxFunc(meta.SortedKeys(used), byUse) + " uses the most"
	}
	return text
}
