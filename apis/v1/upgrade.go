package v1

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"warren.io/warren/apis/meta"
)

// Upgrade declares the version of Warren that all nodes are to run. There is at most one, named "warren".
// If it is deleted before it is confirmed, the nodes go back.
type Upgrade = meta.Resource[UpgradeSpec, UpgradeStatus]

// UpgradeName is the name of the one Upgrade.
const UpgradeName = "warren"

// UpgradeSpec says which version is wanted, and when nodes may restart for it.
type UpgradeSpec struct {
	// Version is what warren --version prints in the wanted release. Nodes that run a newer one keep it.
	Version string `json:"version"`
	// Image contains the signed programs. Default: warren.io/release with the version as its tag, and _ for +.
	Image string `json:"image,omitempty"`
	// Window limits when a node may begin its upgrade. Downloads and rollbacks do not wait for it. Default: any time.
	Window *UpgradeWindow `json:"window,omitempty"`
	// Probation is how long the new program must work on a node before the next node begins. Default 2m.
	Probation meta.Duration `json:"probation,omitempty"`
	// ConfirmAfter is how long all nodes run the new program before the upgrade is confirmed. Until then they can go
	// back, and the features of the new release are off. Default 24h.
	ConfirmAfter meta.Duration `json:"confirmAfter,omitempty"`
	// Paused keeps further nodes from beginning, and the upgrade from being confirmed by itself.
	Paused bool `json:"paused,omitempty"`
	// IgnoreHealth upgrades although something is unhealthy. It never risks the majority of the managers.
	IgnoreHealth bool `json:"ignoreHealth,omitempty"`
}

// UpgradeWindow is a period that recurs.
type UpgradeWindow struct {
	// Schedule is when the window opens, as in a CronJob, like "0 2 * * *".
	Schedule string `json:"schedule"`
	// TimeZone is that of the schedule, like Europe/Berlin. Default UTC.
	TimeZone string `json:"timeZone,omitempty"`
	// Duration is how long the window stays open. Default 1h.
	Duration meta.Duration `json:"duration,omitempty"`
}

// UpgradeStatus is written by the leader. The details are in the status of each node.
type UpgradeStatus struct {
	// Attempt identifies this attempt. There is a new one for each version and image, and for each retry.
	Attempt string `json:"attempt,omitempty"`
	// Version and Image are those of the attempt.
	Version string `json:"version,omitempty"`
	Image   string `json:"image,omitempty"`
	// Phase is Upgrading, Unconfirmed, Confirmed, RollingBack or RolledBack.
	Phase UpgradePhase `json:"phase,omitempty"`
	// Since is when the phase began.
	Since time.Time `json:"since,omitzero"`
	// Nodes is the number of nodes. Upgraded is how many of them have passed their probation, or need none.
	Nodes    int `json:"nodes,omitempty"`
	Upgraded int `json:"upgraded,omitempty"`
	// Waiting is what has to happen next. It is empty if nothing is left to do.
	Waiting UpgradeWait `json:"waiting,omitzero"`
	// Failure is the first failure of the attempt. After it, no further node is upgraded.
	Failure UpgradeFailure `json:"failure,omitzero"`
	// ObservedGeneration is the generation of the spec that the status is about.
	ObservedGeneration int64 `json:"observedGeneration,omitempty"`
}

// UpgradePhase is the phase of an attempt to upgrade.
type UpgradePhase string

// The phases of an upgrade.
const (
	UpgradeUpgrading   UpgradePhase = "Upgrading"
	UpgradeUnconfirmed UpgradePhase = "Unconfirmed" // all nodes that are not Down run the version, and can go back
	UpgradeConfirmed   UpgradePhase = "Confirmed"   // there is no way back; nodes that return or join follow
	UpgradeRollingBack UpgradePhase = "RollingBack"
	UpgradeRolledBack  UpgradePhase = "RolledBack" // all nodes that are not Down have gone back
)

// UpgradeWait is what an upgrade waits for.
type UpgradeWait struct {
	// Reason is Download, Refused, Paused, Window, Unhealthy, Managers, Restart, NodeSilent, NodeAway or Confirmation.
	Reason UpgradeWaitReason `json:"reason,omitempty"`
	// Node is the node that is waited for, if any.
	Node string `json:"node,omitempty"`
	// Message says the same in a sentence.
	Message string `json:"message,omitempty"`
	// Since is when the wait began. Until is when it ends, if that is known.
	Since time.Time `json:"since,omitzero"`
	Until time.Time `json:"until,omitzero"`
}

// UpgradeWaitReason says what kind of thing an upgrade waits for.
type UpgradeWaitReason string

// The values of UpgradeWaitReason.
const (
	UpgradeWaitDownload     UpgradeWaitReason = "Download"     // a node fetches the program
	UpgradeWaitRefused      UpgradeWaitReason = "Refused"      // a node cannot get the program, or will not run it
	UpgradeWaitPaused       UpgradeWaitReason = "Paused"       // spec.paused is set
	UpgradeWaitWindow       UpgradeWaitReason = "Window"       // the window is closed
	UpgradeWaitUnhealthy    UpgradeWaitReason = "Unhealthy"    // something in the cluster does not work
	UpgradeWaitManagers     UpgradeWaitReason = "Managers"     // a restart would cost the managers their majority
	UpgradeWaitRestart      UpgradeWaitReason = "Restart"      // a node restarts, or is on probation
	UpgradeWaitNodeSilent   UpgradeWaitReason = "NodeSilent"   // a node has gone Down before its upgrade was confirmed
	UpgradeWaitNodeAway     UpgradeWaitReason = "NodeAway"     // only nodes that are Down are left
	UpgradeWaitConfirmation UpgradeWaitReason = "Confirmation" // spec.confirmAfter has not passed
)

// UpgradeFailure is the failure of a new program.
type UpgradeFailure struct {
	// Node is where it has failed.
	Node string `json:"node,omitempty"`
	// Message says how.
	Message string `json:"message,omitempty"`
}

// Annotations of an Upgrade that ask for a step. Each counts only while its value is status.attempt.
// Applying a manifest neither sets nor removes them.
const (
	AnnotationUpgradeConfirm  = "warren.io/upgrade-confirm"  // confirm as soon as the phase is Unconfirmed
	AnnotationUpgradeRollback = "warren.io/upgrade-rollback" // go back, unless the phase is Confirmed
	AnnotationUpgradeRetry    = "warren.io/upgrade-retry"    // make a new attempt after a failure or a rollback
)

// UpgradeKind describes the kind Upgrade.
var UpgradeKind = meta.Define[UpgradeSpec, UpgradeStatus](meta.Kind{Columns: upgradeColumns, UserWrites: true})

const (
	maxUpgradeProbation = 24 * time.Hour
	maxUpgradeDelay     = 365 * 24 * time.Hour
)

var upgradeVersionPattern = meta.Pattern(`^v?[0-9]+\.[0-9]+[-+.0-9A-Za-z]{0,100}$`)

// ReleaseImage returns the name under which the image of a version of Warren is made.
func ReleaseImage(version string) string {
	return "warren.io/release:" + strings.ReplaceAll(version, "+", "_")
}

// EffectiveImage returns spec.image or its default, which is not stored because it follows the version.
func (s *UpgradeSpec) EffectiveImage() string { return cmp.Or(s.Image, ReleaseImage(s.Version)) }

// Kind implements meta.Spec.
func (*UpgradeSpec) Kind() string { return "Upgrade" }

// CheckName implements meta.NameChecker.
func (*UpgradeSpec) CheckName(name string) string {
	if name != UpgradeName {
		return "must be " + UpgradeName + ": a cluster has one Upgrade"
	}
	return ""
}

// Default implements meta.Spec.
func (s *UpgradeSpec) Default() {
	s.Probation = cmp.Or(s.Probation, meta.Duration(2*time.Minute))
	s.ConfirmAfter = cmp.Or(s.ConfirmAfter, meta.Duration(24*time.Hour))
	if s.Window != nil {
		s.Window.Duration = cmp.Or(s.Window.Duration, meta.Duration(time.Hour))
	}
}

// Validate implements meta.Spec.
func (s *UpgradeSpec) Validate(p *meta.Problems, at string) {
	if !upgradeVersionPattern().MatchString(s.Version) {
		p.Add(at+".version", "%q is not a version; write what warren --version prints, like %s", s.Version, meta.Release)
	}
	if s.Image != "" {
		checkImageReference(p, at+".image", s.Image)
	}
	inRange := func(field string, d meta.Duration, limit time.Duration) {
		if time.Duration(d) < time.Second || time.Duration(d) > limit {
			p.Add(at+field, "%s is out of range; 1s to %s are allowed", d, meta.Duration(limit))
		}
	}
	inRange(".probation", s.Probation, maxUpgradeProbation)
	inRange(".confirmAfter", s.ConfirmAfter, maxUpgradeDelay)
	if s.Window == nil {
		return
	}
	inRange(".window.duration", s.Window.Duration, maxUpgradeDelay)
	if _, err := loadZone(s.Window.TimeZone); err != nil {
		p.Add(at+".window.timeZone", "%v", err)
	}
	if _, err := ParseSchedule(s.Window.Schedule, ""); err != nil {
		p.Add(at+".window.schedule", "%v", err)
	}
}

var upgradeColumns = []meta.Column{
	column("VERSION", func(u *Upgrade, _ time.Time) string { return u.Spec.Version }),
	column("PHASE", func(u *Upgrade, _ time.Time) string { return string(u.Status.Phase) }),
	column("UPGRADED", func(u *Upgrade, _ time.Time) string {
		return fmt.Sprintf("%d/%d", u.Status.Upgraded, u.Status.Nodes)
	}),
	column("AGE", func(u *Upgrade, now time.Time) string { return Age(u.Metadata.Created, now) }),
	column("MESSAGE", func(u *Upgrade, _ time.Time) string {
		if f := u.Status.Failure; f.Node != "" {
			return "failed on node " + f.Node + ": " + f.Message
		}
		return u.Status.Waiting.Message
	}),
}
