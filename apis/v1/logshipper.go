package v1

import (
	"cmp"
	"fmt"
	"time"

	"warren.io/warren/apis/meta"
)

// LogShipper is one node's part of a LogTarget. The leader creates it, and the node reports in it.
type LogShipper = meta.Resource[LogShipperSpec, LogShipperStatus]

// LogShipperSpec is all that the node needs, even while it is disconnected.
type LogShipperSpec struct {
	// Target is the name of the LogTarget.
	Target string `json:"target"`
	// TargetUID tells the target from others that had its name.
	TargetUID int64 `json:"targetUID"`
	// Node sends its logs.
	Node string `json:"node"`
	// Settings are those of the target.
	Settings LogTargetSpec `json:"settings"`
	// Since is when the target was created, or its selection changed. Newly selected logs are sent from this time on.
	Since time.Time `json:"since,omitzero"`
	// Sealed are the credentials, encrypted for the node.
	Sealed string `json:"sealed,omitempty"`
	// SealedFrom identifies the version of the Secret and the node's key in sealed.
	SealedFrom string `json:"sealedFrom,omitempty"`
}

// LogShipperStatus is written by the node when a condition changes, and else at most every five minutes.
type LogShipperStatus struct {
	// Lines says what has become of the selected lines.
	Lines LogCounts `json:"lines,omitzero"`
	// BudgetUsed is how much of the daily budget is used.
	BudgetUsed meta.Bytes `json:"budgetUsed,omitempty"`
	// Time is that of this report.
	Time time.Time `json:"time,omitzero"`
	// Conditions: Sending is False while the node fails to send. Lossless is False if it has dropped lines lately.
	Conditions meta.Conditions `json:"conditions,omitempty"`
	// ObservedGeneration is the generation of the spec that this report is about.
	ObservedGeneration int64 `json:"observedGeneration,omitempty"`
	// State is the leader's assessment in one word: Shipping, or why not.
	State string `json:"state,omitempty"`
}

// The conditions of a LogShipper.
const (
	ConditionSending  = "Sending"
	ConditionLossless = "Lossless"
)

// LogCounts counts lines since a LogTarget was created.
type LogCounts struct {
	// Sent lines were accepted by an OTLP receiver, acknowledged by TCP, or handed to the network for UDP.
	Sent int64 `json:"sent,omitempty"`
	// Waiting lines are on the node, and still to be sent.
	Waiting int64 `json:"waiting,omitempty"`
	// OverBudget lines were dropped to keep the daily budget.
	OverBudget int64 `json:"overBudget,omitempty"`
	// Deleted lines were rotated away or pruned before they could be sent.
	Deleted int64 `json:"deleted,omitempty"`
	// Rejected lines were refused by the receiver.
	Rejected int64 `json:"rejected,omitempty"`
	// Gaps counts the places where further lines may have been deleted before the node could count them.
	Gaps int64 `json:"gaps,omitempty"`
}

// Dropped returns the number of lines that are known to be dropped.
func (c LogCounts) Dropped() int64 { return c.OverBudget + c.Deleted + c.Rejected }

func (c LogCounts) droppedCell() string {
	if c.Gaps > 0 {
		return fmt.Sprintf("%d+", c.Dropped())
	}
	return fmt.Sprint(c.Dropped())
}

// LogShipperKind describes the kind LogShipper.
var LogShipperKind = meta.Define[LogShipperSpec, LogShipperStatus](meta.Kind{
	Columns: logShipperColumns, Index: logShipperIndex,
})

// Kind implements meta.Spec.
func (*LogShipperSpec) Kind() string { return "LogShipper" }

// Default implements meta.Spec.
func (*LogShipperSpec) Default() {}

// Validate implements meta.Spec.
func (*LogShipperSpec) Validate(*meta.Problems, string) {}

// Redact implements meta.Redacter.
func (s *LogShipperSpec) Redact() { s.Sealed = "" }

// Source returns what sealed is bound to.
func (s *LogShipperSpec) Source() Source { return Source{Kind: s.Kind(), Name: s.Settings.URL} }

// logShipperIndex finds a shipper by its node, and with BySource by its target.
func logShipperIndex(o meta.Object) []meta.IndexEntry {
	s := &o.(*LogShipper).Spec
	return []meta.IndexEntry{
		{Index: ByNode, Value: s.Node},
		{Index: BySource, Value: meta.Key{Kind: "LogTarget", Name: s.Target}.String()},
	}
}

var logShipperColumns = []meta.Column{
	column("NODE", func(s *LogShipper, _ time.Time) string { return s.Spec.Node }),
	column("STATUS", func(s *LogShipper, _ time.Time) string { return cmp.Or(s.Status.State, "New") }),
	column("SENT", func(s *LogShipper, _ time.Time) string { return fmt.Sprint(s.Status.Lines.Sent) }),
	column("WAITING", func(s *LogShipper, _ time.Time) string { return fmt.Sprint(s.Status.Lines.Waiting) }),
	column("DROPPED", func(s *LogShipper, _ time.Time) string { return s.Status.Lines.droppedCell() }),
	column("BUDGET", func(s *LogShipper, _ time.Time) string {
		return Size(s.Status.BudgetUsed) + "/" + Size(s.Spec.Settings.DailyBudget)
	}),
	column("REPORTED", func(s *LogShipper, now time.Time) string { return Age(s.Status.Time, now) }),
}
