package v1

// What is in this file is being deleted, and has no effect any more.

// Features that every node has.
const (
	FeatureInventory          Feature = "Inventory"
	FeatureHandover           Feature = "Handover"
	FeatureAutolock           Feature = "Autolock"
	FeatureAllPorts           Feature = "AllPorts"
	FeatureBlockages          Feature = "Blockages"
	FeatureFloatingAddresses  Feature = "FloatingAddresses"
	FeatureFreshTags          Feature = "FreshTags"
	FeatureHostPaths          Feature = "HostPaths"
	FeatureIngress            Feature = "Ingress"
	FeatureInputs             Feature = "Inputs"
	FeatureJobs               Feature = "Jobs"
	FeatureNetworks           Feature = "Networks"
	FeatureRebalance          Feature = "Rebalance"
	FeatureSets               Feature = "Sets"
	FeatureVolumeSteps        Feature = "VolumeSteps"
	FeatureWriterGuard        Feature = "WriterGuard"
	FeatureBackupTargets      Feature = "BackupTargets"
	FeatureDiskHealth         Feature = "DiskHealth"
	FeatureFeatures           Feature = "Features"
	FeatureFloatingIngress    Feature = "FloatingIngress"
	FeatureHostData           Feature = "HostData"
	FeatureIngressSteps       Feature = "IngressSteps"
	FeatureJobDependencies    Feature = "JobDependencies"
	FeatureKeptLogs           Feature = "KeptLogs"
	FeatureLogShipping        Feature = "LogShipping"
	FeatureNetworkRanges      Feature = "NetworkRanges"
	FeatureNodeOperations     Feature = "NodeOperations"
	FeatureNotificationTopics Feature = "NotificationTopics"
	FeaturePlannedStop        Feature = "PlannedStop"
	FeatureRelay              Feature = "Relay"
	FeatureRollbackPolicy     Feature = "RollbackPolicy"
	FeatureSelfUpgrade        Feature = "SelfUpgrade"
	FeatureSharedDevices      Feature = "SharedDevices"
	FeatureStandby            Feature = "Standby"
	FeatureTakeover           Feature = "Takeover"
	FeatureTaskWarnings       Feature = "TaskWarnings"
	FeatureWitness            Feature = "Witness"
	FeatureAutomaticPool      Feature = "AutomaticPool"
	FeatureFormerStandby      Feature = "FormerStandby"
	FeatureMachineProblems    Feature = "MachineProblems"
	FeatureShortages          Feature = "Shortages"
	FeatureConnectionTable    Feature = "ConnectionTable"
	FeatureDefaultPort        Feature = "DefaultPort"
	FeatureFormerNodes        Feature = "FormerNodes"
	FeatureImageOrders        Feature = "ImageOrders"
	FeatureLeaseDelegation    Feature = "LeaseDelegation"
	FeatureNodeReasons        Feature = "NodeReasons"
	FeatureNodeSettings       Feature = "NodeSettings"
	FeatureSourceNAT          Feature = "SourceNAT"
	FeatureUndoSteps          Feature = "UndoSteps"
	FeatureOverrides          Feature = "Overrides"
	FeatureExclusiveLAN       Feature = "ExclusiveLAN"
	FeatureFilesSavedAtStop   Feature = "FilesSavedAtStop"
	FeatureEvictionSetting    Feature = "EvictionSetting"
	FeaturePlatforms          Feature = "Platforms"
	FeatureRegistryLogins     Feature = "RegistryLogins"
	FeatureBundleDeltas       Feature = "BundleDeltas"
	FeatureImageChanges       Feature = "ImageChanges"
	FeatureImageRoom          Feature = "ImageRoom"
	FeatureCredentials        Feature = "Credentials"
	FeatureHTTPSBackends      Feature = "HTTPSBackends"
	FeatureReboots            Feature = "Reboots"
	FeatureClosedPorts        Feature = "ClosedPorts"
	FeatureDataRecords        Feature = "DataRecords"
	FeatureVariableGuard      Feature = "VariableGuard"
	FeatureDepartureBackups   Feature = "DepartureBackups"
	FeatureFences             Feature = "Fences"
	FeatureProjects           Feature = "Projects"
)

var going = []Feature{
	FeatureInventory,
	FeatureHandover,
	FeatureAutolock,
	FeatureAllPorts,
	FeatureBlockages,
	FeatureFloatingAddresses,
	FeatureFreshTags,
	FeatureHostPaths,
	FeatureIngress,
	FeatureInputs,
	FeatureJobs,
	FeatureNetworks,
	FeatureRebalance,
	FeatureSets,
	FeatureVolumeSteps,
	FeatureWriterGuard,
	FeatureBackupTargets,
	FeatureDiskHealth,
	FeatureFeatures,
	FeatureFloatingIngress,
	FeatureHostData,
	FeatureIngressSteps,
	FeatureJobDependencies,
	FeatureKeptLogs,
	FeatureLogShipping,
	FeatureNetworkRanges,
	FeatureNodeOperations,
	FeatureNotificationTopics,
	FeaturePlannedStop,
	FeatureRelay,
	FeatureRollbackPolicy,
	FeatureSelfUpgrade,
	FeatureSharedDevices,
	FeatureStandby,
	FeatureTakeover,
	FeatureTaskWarnings,
	FeatureWitness,
	FeatureAutomaticPool,
	FeatureFormerStandby,
	FeatureMachineProblems,
	FeatureShortages,
	FeatureConnectionTable,
	FeatureDefaultPort,
	FeatureFormerNodes,
	FeatureImageOrders,
	FeatureLeaseDelegation,
	FeatureNodeReasons,
	FeatureNodeSettings,
	FeatureSourceNAT,
	FeatureUndoSteps,
	FeatureOverrides,
	FeatureExclusiveLAN,
	FeatureFilesSavedAtStop,
	FeatureEvictionSetting,
	FeaturePlatforms,
	FeatureRegistryLogins,
	FeatureBundleDeltas,
	FeatureImageChanges,
	FeatureImageRoom,
	FeatureCredentials,
	FeatureHTTPSBackends,
	FeatureReboots,
	FeatureClosedPorts,
	FeatureDataRecords,
	FeatureVariableGuard,
	FeatureDepartureBackups,
	FeatureFences,
	FeatureProjects,
}

// BoundByOwnStatus holds for every node that has reported.
func BoundByOwnStatus(n *Node) bool { return n.Status.Version != "" }

// SetIsOutdated reports whether a leader of release 0.2, which knows no sets, has applied another revision of a repository.
func SetIsOutdated(set *Set, of *GitSource) bool {
	applied := of.Metadata.Annotations[AnnotationAppliedRevision]
	return applied != "" && applied != set.Status.Applied.Name && (set.Spec.Wanted.Number != 0 || set.Status.Applied.Number != 0)
}
