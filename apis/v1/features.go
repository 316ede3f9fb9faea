package v1

import "slices"

// Feature is something that not every release of Warren can do. It includes the fields that belong to it: a manager
// that lacks a feature drops them when it writes an object, and cannot back up an object that has them.
type Feature string

// The features. The table in compat.go has the release of each.
const (
	FeatureInventory Feature = "Inventory" // the images, devices, disk and seal key in the status of a node
	FeatureHandover  Feature = "Handover"  // a task waits on its node for the end of the one that it replaces
	FeatureAutolock  Feature = "Autolock"  // a manager that starts locked keeps the unlock key off its disk

	FeatureAllPorts          Feature = "AllPorts"          // virtual IPs that forward every port
	FeatureBlockages         Feature = "Blockages"         // reports of blocked traffic
	FeatureFloatingAddresses Feature = "FloatingAddresses" // the kind FloatingAddress
	FeatureFreshTags         Feature = "FreshTags"         // a task says if its tag was resolved from the cache
	FeatureHostPaths         Feature = "HostPaths"         // reports of the host paths that tasks may mount
	FeatureIngress           Feature = "Ingress"           // the kind Ingress
	FeatureInputs            Feature = "Inputs"            // status.inputs of a service
	FeatureJobs              Feature = "Jobs"              // the kinds Job and CronJob
	FeatureNetworks          Feature = "Networks"          // a task starts once all nodes know its networks
	FeatureRebalance         Feature = "Rebalance"         // moving tasks to even out the load
	FeatureSets              Feature = "Sets"              // the kind Set
	FeatureVolumeSteps       Feature = "VolumeSteps"       // operations on volumes, and reports of kept data
	FeatureWriterGuard       Feature = "WriterGuard"       // an update never lets two writers of the same data overlap

	FeatureBackupTargets      Feature = "BackupTargets"      // incremental backups of a whole site
	FeatureDiskHealth         Feature = "DiskHealth"         // the size, free space and faults of the disk in the status of a node
	FeatureFeatures           Feature = "Features"           // status.features of a node
	FeatureFloatingIngress    Feature = "FloatingIngress"    // floating addresses prefer the nodes of Ingresses
	FeatureHostData           Feature = "HostData"           // every writer of a host path stays with its data
	FeatureIngressSteps       Feature = "IngressSteps"       // the steps of rules, and status.addresses of an Ingress
	FeatureJobDependencies    Feature = "JobDependencies"    // Jobs in dependsOn, and dependsOn in Jobs
	FeatureKeptLogs           Feature = "KeptLogs"           // logs that outlive their tasks
	FeatureLogShipping        Feature = "LogShipping"        // logs are sent to receivers outside the cluster
	FeatureNetworkRanges      Feature = "NetworkRanges"      // reports of overlapping networks, and changes of the cluster's networks
	FeatureNodeOperations     Feature = "NodeOperations"     // a node's own log, check, restart and reboot through the API
	FeatureNotificationTopics Feature = "NotificationTopics" // notifications about every kind, and signs of life
	FeaturePlannedStop        Feature = "PlannedStop"        // status.stopped of a node
	FeatureRelay              Feature = "Relay"              // managers can be reached through a relay
	FeatureRollbackPolicy     Feature = "RollbackPolicy"     // rollbacks that are judged, and given up if they fail
	FeatureSelfUpgrade        Feature = "SelfUpgrade"        // the kind Upgrade
	FeatureSharedDevices      Feature = "SharedDevices"      // several tasks use one device
	FeatureStandby            Feature = "Standby"            // copies of volumes that can take over
	FeatureTakeover           Feature = "Takeover"           // a worker keeps the state of the only manager, and can take its place
	FeatureTaskWarnings       Feature = "TaskWarnings"       // status.warning of a task
	FeatureWitness            Feature = "Witness"            // a manager that runs no tasks and does not keep the lead

	FeatureAutomaticPool   Feature = "AutomaticPool"   // a pool for volumes with a standby, and their conversion
	FeatureFormerStandby   Feature = "FormerStandby"   // status.standby.former and writer.lost of a volume
	FeatureMachineProblems Feature = "MachineProblems" // status.problems and volumesFault of a node, and reports of ports that other programs hold
	FeatureShortages       Feature = "Shortages"       // status.shortages of a node, and the priorities of tasks

	FeatureConnectionTable Feature = "ConnectionTable" // a shortage of connections
	FeatureDefaultPort     Feature = "DefaultPort"     // spec.defaultPort of a VIP
	FeatureFormerNodes     Feature = "FormerNodes"     // the status of the Authority, and a new unlock key without autolock
	FeatureImageOrders     Feature = "ImageOrders"     // images are downloaded before a revision of a set is applied
	FeatureLeaseDelegation Feature = "LeaseDelegation" // status.standby.writer.delegation of a volume
	FeatureNodeReasons     Feature = "NodeReasons"     // status.fullVolumes, cannotRestart and upgrade.reason of a node
	FeatureNodeSettings    Feature = "NodeSettings"    // settings from the cluster, and status.settings of a node
	FeatureSourceNAT       Feature = "SourceNAT"       // spec.sourceNAT of a VIP
	FeatureUndoSteps       Feature = "UndoSteps"       // the steps and origins in the status of a set, and spec.tried of a task

	FeatureOverrides        Feature = "Overrides"        // sources leave overridden objects alone
	FeatureExclusiveLAN     Feature = "ExclusiveLAN"     // exclusive in lan, and spec.lan of a VIP
	FeatureFilesSavedAtStop Feature = "FilesSavedAtStop" // the leader records status.changedFiles of a deleted task
	FeatureEvictionSetting  Feature = "EvictionSetting"  // eviction is among the settings from the cluster
	FeaturePlatforms        Feature = "Platforms"        // status.platforms of a node, and the platform of a template
	FeatureRegistryLogins   Feature = "RegistryLogins"   // registry-login is among the settings from the cluster
	FeatureBundleDeltas     Feature = "BundleDeltas"     // it applies bundles that have deltas
	FeatureImageChanges     Feature = "ImageChanges"     // before, supersededPulls and healthcheck in status.image of a service
	FeatureImageRoom        Feature = "ImageRoom"        // status.roomNeeded of a task, and the node and room that a retry awaits
	FeatureCredentials      Feature = "Credentials"      // it accepts the credentials of programs
	FeatureHTTPSBackends    Feature = "HTTPSBackends"    // the protocol HTTPS, and status.ingress.wrongProtocols
	FeatureReboots          Feature = "Reboots"          // the setting reboot-window, and status.reboot and rebootOrder of a node

	FeatureClosedPorts Feature = "ClosedPorts" // status.ingress.closedPorts of a node
	FeatureDataRecords Feature = "DataRecords" // the records of kept data, and status.inherited of a volume

	FeatureVariableGuard Feature = "VariableGuard" // its API lets no unfilled variable replace a value

	FeatureDepartureBackups Feature = "DepartureBackups" // as the leader, it asks a node for backups before a reboot

	FeatureFences Feature = "Fences" // it changes internal while a task runs, and knows egress, closedRanges and status.fence

	FeatureProjects Feature = "Projects" // it keeps limited users and their git sources within their projects

	FeatureCheckpoints Feature = "Checkpoints" // snapshots before updates, the restores in the status of a volume, and jobs that they undo

	FeatureStandbySets Feature = "StandbySets" // it copies the volumes of a task at one instant, and knows status.standby.copy.set

	FeatureImageVolumes Feature = "ImageVolumes" // as the leader, it adds the volumes of images to services that are not from Compose

	FeatureFirewalls Feature = "Firewalls" // spec.firewall of a VIP, and status.firewalled of a node
)

// Supports reports whether a node is known to have a feature. A node that has not reported yet supports none.
// A worker can tell only for itself and for the managers. See also EffectiveRelease.
func Supports(n *Node, f Feature) bool {
	if withheld(n, f) {
		return false
	}
	return slices.Contains(announcedBy(n), f) || impliedByVersion(n, f)
}

// Lacks reports whether a node is known not to have a feature. A node that has not reported yet lacks none.
func Lacks(n *Node, f Feature) bool {
	return n.Status.Version != "" && !Supports(n, f)
}

// ManagerLacking returns the first manager that lacks a feature, or nil. Any manager may become the leader.
// A node passes its own name as except, since the store may still describe the release that it ran before.
// That has no effect if it is BoundByOwnStatus.
func ManagerLacking(nodes []*Node, f Feature, except ...string) *Node {
	for _, n := range nodes {
		if n.Status.Role != RoleManager || !Lacks(n, f) {
			continue
		}
		if !slices.Contains(except, n.Metadata.Name) || BoundByOwnStatus(n) {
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

// AnnouncedFeatures returns status.features for a node of a version. It leaves out what every node that announces
// features has, because the list is sent with each change of the node.
func AnnouncedFeatures(version string) []Feature {
	var features []Feature
	for f := range featureSince {
		if versionHas(version, f) && !predatesAnnouncements(f) {
			features = append(features, f)
		}
	}
	slices.Sort(features)
	return features
}
