package v1

import (
	"slices"

	"warren.io/warren/apis/meta"
)

// Feature is something that this release can do, and the last one cannot. It includes the fields that belong to it: a
// manager that lacks a feature drops them when it writes an object, and cannot back up an object that has them.
type Feature string

// The features. The next release deletes them, with the code that asks for them.
//
// Nodes announce other names, too. So these are conversions, which the schema does not list as the only values.
const (
	// FeatureCheckpoints is snapshots before updates, the restores in the status of a volume, and jobs that they undo.
	FeatureCheckpoints = Feature("Checkpoints")
	// FeatureFirewalls is spec.firewall of a VIP, and status.firewalled of a node.
	FeatureFirewalls = Feature("Firewalls")
	// FeatureImageVolumes is a leader that adds the volumes of images to services that are not from Compose.
	FeatureImageVolumes = Feature("ImageVolumes")
	// FeatureRunRequests is stopping, starting and restarting tasks in place, and status.exited of a service.
	FeatureRunRequests = Feature("RunRequests")
	// FeatureStandbySets is copying the volumes of a task at one instant, and status.standby.copy.set.
	FeatureStandbySets = Feature("StandbySets")
	// FeatureUploads is seeds with follow, archiveImage, and the call CompareUpload.
	FeatureUploads = Feature("Uploads")
)

var features = []Feature{FeatureCheckpoints, FeatureFirewalls, FeatureImageVolumes, FeatureRunRequests, FeatureStandbySets, FeatureUploads}

// lastFeatures are those that the last release asks for. It takes a node to lack all that it does not announce.
var lastFeatures = []Feature{
	"AutomaticPool", "BackupTargets", "BundleDeltas", "ClosedPorts", "ConnectionTable", "Credentials",
	"DataRecords", "DefaultPort", "DepartureBackups", "DiskHealth", "EvictionSetting", "ExclusiveLAN", "Features",
	"Fences", "FilesSavedAtStop", "FloatingIngress", "FormerNodes", "FormerStandby", "HTTPSBackends", "HostData",
	"ImageChanges", "ImageOrders", "ImageRoom", "IngressSteps", "JobDependencies", "KeptLogs", "LeaseDelegation",
	"LogShipping", "MachineProblems", "NetworkRanges", "NodeOperations", "NodeReasons", "NodeSettings",
	"NotificationTopics", "Overrides", "PlannedStop", "Platforms", "Projects", "Reboots", "RegistryLogins", "Relay",
	"RollbackPolicy", "SelfUpgrade", "SharedDevices", "Shortages", "SourceNAT", "Standby", "Takeover",
	"TaskWarnings", "UndoSteps", "VariableGuard", "Witness",
}

// AnnouncedFeatures returns status.features for a node of a version.
func AnnouncedFeatures(version string) []Feature {
	if meta.IsOlder(version, meta.Release) {
		return slices.Clone(lastFeatures)
	}
	return slices.Sorted(slices.Values(slices.Concat(lastFeatures, features)))
}

// Supports reports whether a node is known to have a feature. A node that has not reported yet supports none, and one
// of a later release all. A worker can tell only for itself and for the managers. See also EffectiveRelease.
func Supports(n *Node, f Feature) bool {
	release := EffectiveRelease(n)
	if release == meta.Release && len(n.Status.Features) > 0 {
		return slices.Contains(n.Status.Features, f)
	}
	return !meta.IsOlder(release, meta.Release)
}

// Lacks reports whether a node is known not to have a feature. A node that has not reported yet lacks none.
func Lacks(n *Node, f Feature) bool {
	return n.Status.Version != "" && !Supports(n, f)
}

// ManagerLacking returns the first manager that lacks a feature, or nil. Any manager may become the leader. A manager
// that has just started counts as the release that the store has for it, since that may have started it on trial.
func ManagerLacking(nodes []*Node, f Feature) *Node {
	for _, n := range nodes {
		if n.Status.Role == RoleManager && Lacks(n, f) {
			return n
		}
	}
	return nil
}

// SameFeatures reports whether Supports, Lacks and ManagerLacking treat two revisions of a node alike.
func SameFeatures(a, b *Node) bool {
	x, y := &a.Status, &b.Status
	sameVersions := x.Version == y.Version && x.FallbackVersion == y.FallbackVersion
	return x.Role == y.Role && sameVersions && slices.Equal(x.Features, y.Features)
}
