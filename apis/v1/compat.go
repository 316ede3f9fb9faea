package v1

import "warren.io/warren/apis/meta"

// featureSince is the release that added each feature. It answers for nodes that announce none: those before 0.2.2,
// and all nodes while a manager runs such a release.
var featureSince = map[Feature]string{
	FeatureInventory: "0.2",
	FeatureHandover:  "0.2",
	FeatureAutolock:  "0.2",

	FeatureAllPorts:          "0.2.1",
	FeatureBlockages:         "0.2.1",
	FeatureFloatingAddresses: "0.2.1",
	FeatureFreshTags:         "0.2.1",
	FeatureHostPaths:         "0.2.1",
	FeatureIngress:           "0.2.1",
	FeatureInputs:            "0.2.1",
	FeatureJobs:              "0.2.1",
	FeatureNetworks:          "0.2.1",
	FeatureRebalance:         "0.2.1",
	FeatureSets:              "0.2.1",
	FeatureVolumeSteps:       "0.2.1",
	FeatureWriterGuard:       "0.2.1",

	FeatureBackupTargets:      "0.2.2",
	FeatureDiskHealth:         "0.2.2",
	FeatureFeatures:           "0.2.2",
	FeatureFloatingIngress:    "0.2.2",
	FeatureHostData:           "0.2.2",
	FeatureIngressSteps:       "0.2.2",
	FeatureJobDependencies:    "0.2.2",
	FeatureKeptLogs:           "0.2.2",
	FeatureLogShipping:        "0.2.2",
	FeatureNetworkRanges:      "0.2.2",
	FeatureNodeOperations:     "0.2.2",
	FeatureNotificationTopics: "0.2.2",
	FeaturePlannedStop:        "0.2.2",
	FeatureRelay:              "0.2.2",
	FeatureRollbackPolicy:     "0.2.2",
	FeatureSelfUpgrade:        "0.2.2",
	FeatureSharedDevices:      "0.2.2",
	FeatureStandby:            "0.2.2",
	FeatureTakeover:           "0.2.2",
	FeatureTaskWarnings:       "0.2.2",
	FeatureWitness:            "0.2.2",

	FeatureAutomaticPool:   "0.2.3",
	FeatureFormerStandby:   "0.2.3",
	FeatureMachineProblems: "0.2.3",
	FeatureShortages:       "0.2.3",

	FeatureConnectionTable: "0.2.4",
	FeatureDefaultPort:     "0.2.4",
	FeatureFormerNodes:     "0.2.4",
	FeatureImageOrders:     "0.2.4",
	FeatureLeaseDelegation: "0.2.4",
	FeatureNodeReasons:     "0.2.4",
	FeatureNodeSettings:    "0.2.4",
	FeatureUndoSteps:       "0.2.4",
	FeatureSourceNAT:       "0.2.4",

	FeatureOverrides:        "0.2.5",
	FeatureExclusiveLAN:     "0.2.5",
	FeatureFilesSavedAtStop: "0.2.5",
	FeatureImageRoom:        "0.2.5",
	FeatureEvictionSetting:  "0.2.5",
	FeaturePlatforms:        "0.2.5",
	FeatureRegistryLogins:   "0.2.5",
	FeatureBundleDeltas:     "0.2.5",
	FeatureImageChanges:     "0.2.5",
	FeatureCredentials:      "0.2.5",
	FeatureHTTPSBackends:    "0.2.5",
	FeatureReboots:          "0.2.5",

	FeatureClosedPorts: "0.2.6",
	FeatureDataRecords: "0.2.6",

	FeatureVariableGuard: "0.2.6",

	FeatureDepartureBackups: "0.2.6",

	FeatureFences: "0.2.6",

	FeatureProjects: "0.2.6",

	FeatureCheckpoints: "0.2.7",

	FeatureStandbySets: "0.2.7",

	FeatureImageVolumes: "0.2.7",

	FeatureFirewalls: "0.2.7",
}

// versionHas reports whether the release of a version came with a feature.
func versionHas(version string, f Feature) bool {
	since, known := featureSince[f]
	return known && meta.Supports(meta.ReleaseOf(version), "Since "+since+".")
}

// predatesAnnouncements reports whether a feature is older than status.features, which therefore does not list it.
func predatesAnnouncements(f Feature) bool { return versionHas("0.2.1", f) }

// announcedBy returns the features that a node announces. A list that is left from before a downgrade does not count.
func announcedBy(n *Node) []Feature {
	if len(n.Status.Features) == 0 || !versionHas(n.Status.Version, FeatureFeatures) {
		return nil
	}
	return n.Status.Features
}

// impliedByVersion reports whether a node has a feature that it had no way to announce.
func impliedByVersion(n *Node, f Feature) bool {
	if len(n.Status.Features) > 0 && !predatesAnnouncements(f) {
		return false
	}
	return versionHas(n.Status.Version, f)
}

// KnowsSteps reports whether a node's release carries out steps and reports kept data.
//
// Deprecated: Use Supports.
func KnowsSteps(n *Node) bool { return Supports(n, FeatureVolumeSteps) }

// IsOldManager reports whether a node is a manager of release 0.2 or earlier.
//
// Deprecated: Use ManagerLacking.
func IsOldManager(n *Node) bool { return n.Status.Role == RoleManager && Lacks(n, FeatureVolumeSteps) }
