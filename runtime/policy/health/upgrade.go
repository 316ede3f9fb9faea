package health

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

const (
	// upgradeStallTime is how long an upgrade may wait for the cluster or for a restart before that is a problem.
	upgradeStallTime = 30 * time.Minute
	// upgradeDownloadTime allows for a thin link.
	upgradeDownloadTime = 6 * time.Hour
)

// IsUpgradeStopped reports whether an attempt has failed or was rolled back, so that only a retry continues it.
func IsUpgradeStopped(u *v1.Upgrade) bool {
	st := &u.Status
	return st.Failure.Node != "" || st.Phase == v1.UpgradeRollingBack || st.Phase == v1.UpgradeRolledBack
}

// IsUpgradeObserved reports whether the status of an Upgrade is about its latest spec and its latest retry.
func IsUpgradeObserved(u *v1.Upgrade) bool {
	st := &u.Status
	awaitsRetry := IsUpgradeStopped(u) && u.Metadata.Annotations[v1.AnnotationUpgradeRetry] == st.Attempt
	return st.Attempt != "" && st.ObservedGeneration >= u.Metadata.Generation && !awaitsRetry
}

func (v *Input) upgradeAspects(u *v1.Upgrade) []Assessment {
	a := v.assessUpgrade(u)
	if a.Health != Paused { // what a user has asked for ends an incident
		a.Topic, a.Revision = v1.TopicUpgrade, u.Status.Attempt
	}
	return []Assessment{a}
}

func (v *Input) assessUpgrade(u *v1.Upgrade) Assessment {
	st := &u.Status
	switch {
	case !IsUpgradeObserved(u):
		return assessed(Progressing, ReasonPending, "the leader has not processed it yet")
	case st.Failure.Node != "":
		return assessed(Failing, string(v1.UpgradeFailed), "%s has failed on node %s: %s",
			st.Version, st.Failure.Node, st.Failure.Message)
	case st.Phase == v1.UpgradeRolledBack:
		return assessed(Paused, string(st.Phase), "%s was rolled back on request", st.Version).since(st.Since)
	}
	return v.assessUpgradeWait(u)
}

func (v *Input) assessUpgradeWait(u *v1.Upgrade) Assessment {
	wait := u.Status.Waiting
	a := assessed(Degraded, string(wait.Reason), "%s", wait.Message).since(wait.Since)
	limit := upgradeStallTime
	switch wait.Reason {
	case "", v1.UpgradeWaitWindow, v1.UpgradeWaitConfirmation, v1.UpgradeWaitNodeAway:
		return Assessment{}
	case v1.UpgradeWaitPaused:
		return a.atMost(Paused)
	case v1.UpgradeWaitRefused:
		return a
	case v1.UpgradeWaitNodeSilent:
		return a.because(meta.Key{Kind: v1.NodeKind.Name, Name: wait.Node})
	case v1.UpgradeWaitDownload:
		limit = upgradeDownloadTime
	case v1.UpgradeWaitRestart:
		limit += time.Duration(u.Spec.Probation)
	default:
		if window := u.Spec.Window; window != nil { // the wait starts over with each
			limit = min(limit, time.Duration(window.Duration)/2)
		}
	}
	if v.within(wait.Since, limit) {
		return a.atMost(Progressing)
	}
	a.Reason = "Stalled"
	return a.Prefixed("it makes no progress: ")
}

// assessUpgradeChange is Healthy when all nodes that are up have been upgraded, confirmed or not. It is Degraded only
// for a refusal or a silent node, either of which may pass. A failure counts once the nodes are back.
func (v *Input) assessUpgradeChange(u *v1.Upgrade) Assessment {
	a, st := v.assessUpgrade(u), &u.Status
	isBlocked := a.Reason == string(v1.UpgradeWaitRefused) || a.Reason == string(v1.UpgradeWaitNodeSilent)
	switch wait := st.Waiting; {
	case isBlocked, !IsUpgradeObserved(u):
		return a
	case st.Phase == v1.UpgradeUnconfirmed:
		return Assessment{}
	case st.Phase == v1.UpgradeRollingBack:
	case IsUpgradeStopped(u), wait.Reason == v1.UpgradeWaitPaused:
		a.Health = Failing
		return a
	case wait.Reason == "", wait.Reason == v1.UpgradeWaitNodeAway:
		return Assessment{}
	}
	return assessed(Progressing, string(st.Waiting.Reason), "%s", st.Waiting.Message)
}

// DescribeUpgrade says which versions the nodes run, and what an upgrade waits for.
func DescribeUpgrade(v Input, u *v1.Upgrade) string {
	var versions, parts []string
	nodes := map[string]int{}
	for _, n := range ObjectsOf[v1.Node](&v) {
		version := n.Status.Version
		if nodes[version]++; nodes[version] == 1 && version != "" {
			versions = append(versions, version)
		}
	}
	for _, version := range versions {
		parts = append(parts, fmt.Sprintf("%s on %s", count(nodes[version], "node"), version))
	}
	state := strings.Join(parts, ", ")
	if IsUpgradeObsolete(v, u) {
		state += "; " + u.Status.Version + " is not newer"
	}
	if wait := u.Status.Waiting.Message; wait != "" && IsUpgradeObserved(u) {
		state += "; " + wait
	}
	return state
}

// IsUpgradeObsolete reports whether an upgrade is Confirmed only because the nodes that are up run newer versions.
func IsUpgradeObsolete(v Input, u *v1.Upgrade) bool {
	st := &u.Status
	if !IsUpgradeObserved(u) || IsUpgradeStopped(u) || st.Phase != v1.UpgradeConfirmed {
		return false
	}
	isDone := st.Waiting.Reason == "" || st.Waiting.Reason == v1.UpgradeWaitNodeAway
	runsIt := func(n *v1.Node) bool { return n.Status.Version == st.Version }
	return isDone && !slices.ContainsFunc(ObjectsOf[v1.Node](&v), runsIt)
}
