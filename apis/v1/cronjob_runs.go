package v1

import (
	"cmp"
	"fmt"
	"strconv"
	"time"
)

// RunRecord says which scheduled times of a CronJob were dealt with, and how.
type RunRecord struct {
	// LastScheduleTime is the scheduled time of the last run that was started, LastSuccessfulTime when a job last succeeded.
	LastScheduleTime   time.Time `json:"lastScheduleTime,omitzero"`
	LastSuccessfulTime time.Time `json:"lastSuccessfulTime,omitzero"`
	// Schedule, TimeZone and Suspended are the settings that apply to the times after Cursor.
	Schedule  string `json:"schedule,omitempty"`
	TimeZone  string `json:"timeZone,omitempty"`
	Suspended bool   `json:"suspended,omitempty"`
	// Cursor is the time up to which each run was started or recorded as missed.
	Cursor time.Time `json:"cursor,omitzero"`
	// Decided are the periods in which runs may have started, in order. Whatever the clock does, none of their times starts again.
	Decided []Period `json:"decided,omitempty"`
	// MissedTotal is the number of scheduled runs that were not started. Missed has the latest of them, the oldest first.
	MissedTotal int64        `json:"missedTotal,omitempty"`
	Missed      []MissedRuns `json:"missed,omitempty"`
}

// Limits of a RunRecord.
const (
	MaxDecidedPeriods = 16
	MaxMissedRanges   = 10
)

// Period is a range of time.
type Period struct {
	// First and Last both belong to it.
	First time.Time `json:"first"`
	Last  time.Time `json:"last"`
}

// Contains reports whether a time is in the period.
func (p Period) Contains(t time.Time) bool { return !t.Before(p.First) && !t.After(p.Last) }

// MissedRuns are consecutive runs that were not started for the same reason.
type MissedRuns struct {
	Period
	// Count is their number. Beyond 10,000 it is an estimate.
	Count int64 `json:"count"`
	// Reason is Down, TooLate, Suspended, StillRunning, TooManyActive, NodeUnavailable, ClockWasAhead, NameTaken or Unknown.
	Reason MissReason `json:"reason"`
}

// MissReason says why a run was not started.
type MissReason string

// The values of MissReason.
const (
	MissDown            MissReason = "Down"
	MissTooLate         MissReason = "TooLate"
	MissSuspended       MissReason = "Suspended"
	MissStillRunning    MissReason = "StillRunning"
	MissTooManyActive   MissReason = "TooManyActive"
	MissNodeUnavailable MissReason = "NodeUnavailable"
	MissClockWasAhead   MissReason = "ClockWasAhead"
	MissNameTaken       MissReason = "NameTaken"
	MissUnknown         MissReason = "Unknown"
)

var missReasons = map[MissReason]string{
	MissDown:            "nothing could start jobs at the time, or the clock jumped",
	MissTooLate:         "startingDeadlineSeconds had passed",
	MissSuspended:       "the CronJob was suspended",
	MissStillRunning:    "the previous job had not finished, and concurrencyPolicy is Forbid",
	MissTooManyActive:   strconv.Itoa(MaxActiveRuns) + " earlier jobs had not finished",
	MissNodeUnavailable: "the node was drained, did not exist, or could not take over the CronJob",
	MissClockWasAhead:   "a clock that was ahead had passed that time before",
	MissNameTaken:       "another job had its name",
	MissUnknown:         "the record was lost in a restore or with a node, and the job may have run",
}

// Describe returns a sentence about the runs, with times in a zone.
func (m MissedRuns) Describe(zone string) string {
	why := cmp.Or(missReasons[m.Reason], string(m.Reason))
	if m.First.Equal(m.Last) {
		return fmt.Sprintf("the run of %s: %s", FormatRunTime(m.First, zone), why)
	}
	return fmt.Sprintf("%d runs from %s to %s: %s", m.Count, FormatRunTime(m.First, zone), FormatRunTime(m.Last, zone), why)
}

// FormatRunTime formats a scheduled time in the zone of its CronJob.
func FormatRunTime(t time.Time, zone string) string {
	if loc, err := loadZone(zone); err == nil {
		t = t.In(loc)
	}
	return t.Format("2006-01-02 15:04:05 MST")
}

// CronBinding gives a node the right to decide the runs of a CronJob.
type CronBinding struct {
	// Node and NodeUID identify the node.
	Node    string `json:"node,omitempty"`
	NodeUID int64  `json:"nodeUID,omitempty"`
	// Turn identifies this binding. Later ones have higher numbers.
	Turn int64 `json:"turn,omitempty"`
	// Continues is the turn that a restored backup had. A node that has not given it up goes on with its own record.
	Continues int64 `json:"continues,omitempty"`
	// Sources are the Secrets and Configs that the node keeps for the runs.
	Sources []Source `json:"sources,omitempty"`
	// Shares are the remote volumes of the template.
	Shares []VolumeShare `json:"shares,omitempty"`
	// Images are the tags of the template whose digests the cluster prescribes, LastImages what others meant last.
	Images     PinnedImages `json:"images,omitempty"`
	LastImages PinnedImages `json:"lastImages,omitempty"`
	// Awaited says for which job in dependsOn the runs wait.
	Awaited string `json:"awaited,omitempty"`
	// Open are the reported runs that have a Job. Closed are those that the node may forget: their Job has finished, or was deleted.
	Open   []string `json:"open,omitempty"`
	Closed []string `json:"closed,omitempty"`
}

// VolumeShare says how a node mounts a remote volume.
type VolumeShare struct {
	// Volume is the name of the volume.
	Volume string `json:"volume"`
	// Share is where its data is.
	Share Share `json:"share"`
}

// CronReport is what a node says about a CronJob that is bound to it.
type CronReport struct {
	// Turn is that of the binding, Generation that of the spec that the node follows.
	Turn       int64 `json:"turn,omitempty"`
	Generation int64 `json:"generation,omitempty"`
	// Released means that the node starts no more runs in this turn, and has none left to report.
	Released bool `json:"released,omitempty"`
	// Problem says what keeps the node from running a job by itself, if anything.
	Problem string `json:"problem,omitempty"`
	// Record is the node's record of the runs.
	Record RunRecord `json:"record,omitzero"`
	// Runs are the oldest runs that the binding has not closed.
	Runs []ReportedRun `json:"runs,omitempty"`
}

// MaxReportedRuns is the number of runs in a report. It exceeds MaxActiveRuns, so that there is room for finished ones.
const MaxReportedRuns = 16

// ReportedRun is a job that a node has started by itself.
type ReportedRun struct {
	// Scheduled is the time for which it was started.
	Scheduled time.Time `json:"scheduled"`
	// Generation is that of the CronJob's spec at the time, and Image the image of its template.
	Generation int64  `json:"generation"`
	Image      string `json:"image"`
	// Status is the status of the job.
	Status JobStatus `json:"status"`
	// Tasks are its tasks.
	Tasks []ReportedTask `json:"tasks,omitempty"`
}

// ReportedTask is a task of a ReportedRun.
type ReportedTask struct {
	// Slot is its number in the job.
	Slot int `json:"slot"`
	// Phase, Reason and ExitCode are set when it has ended.
	Phase    TaskPhase `json:"phase,omitempty"`
	Reason   string    `json:"reason,omitempty"`
	ExitCode *int      `json:"exitCode,omitempty"`
}

// Annotations of what a node has started by itself.
const (
	// AnnotationRunBy on a Job names the node that runs it. The Job only shows what that node reports.
	AnnotationRunBy = "warren.io/run-by"
	// AnnotationRunUID on a Task is the UID by which its node knows it. The Task was created afterwards, and never starts anything.
	AnnotationRunUID = "warren.io/run-uid"
)

// RunUID returns the UID by which a node knows a task of a run, or the job itself for slot 0. It is higher than those of the store.
func RunUID(scheduled time.Time, slot int) int64 { return scheduled.Unix()*1_000_000 + int64(slot) }

// ContainerUID returns the UID that the containers of a task have.
func ContainerUID(t *Task) int64 {
	if text := t.Metadata.Annotations[AnnotationRunUID]; text != "" {
		uid, _ := strconv.ParseInt(text, 10, 64)
		return uid
	}
	return t.Metadata.UID
}
