package get

import (
	"slices"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/alerts"
	"warren.io/warren/cmd/warrenctl/internal/bundle"
	"warren.io/warren/cmd/warrenctl/internal/ingress"
	"warren.io/warren/cmd/warrenctl/internal/network"
	"warren.io/warren/cmd/warrenctl/internal/upgrades"
	"warren.io/warren/cmd/warrenctl/internal/volumes"
)

// Descriptor says how warrenctl shows a kind. Its twin in runtime/policy/kinds says how the cluster treats it.
type Descriptor struct {
	*meta.Kind          // its names and columns
	Tab, Title string   // the tab of the web page that lists it, if any, and its heading there
	Conditions []string // those that wait knows
	facts      factsFunc
	record     bool // get all leaves it out: its objects are numerous, or shown by other verbs
}

var (
	ready    = []string{v1.ConditionReady}
	deployed = []string{v1.ConditionApplied, v1.ConditionHealthy}
)

// descriptors has the kinds that show more than their columns, in the order in which why looks up a name without a kind.
// Those from Volume on are often named after what they belong to.
var descriptors = []Descriptor{
	{Kind: v1.ServiceKind, Tab: "Services", Title: "Services", facts: describe(describer.service),
		Conditions: []string{v1.ConditionAvailable, v1.ConditionUpdated}},
	{Kind: v1.TaskKind, Tab: "Tasks", Title: "Tasks", facts: describe(describer.task), Conditions: ready},
	{Kind: v1.NodeKind, Tab: "Nodes", Title: "Nodes", facts: describe(describer.node), Conditions: ready},
	{Kind: v1.GitSourceKind, Tab: "Sources", Title: "Repositories", Conditions: deployed},
	{Kind: v1.BundleKind, Tab: "Sources", Title: "Bundles", facts: alone(bundle.Facts), Conditions: deployed},
	{Kind: v1.JobKind, Tab: "Jobs", Title: "Jobs", facts: describe(describer.job),
		Conditions: []string{v1.ConditionComplete, v1.ConditionFailed, v1.ConditionJobSuspended}},
	{Kind: v1.CronJobKind, Tab: "Jobs", Title: "CronJobs", facts: describe(describer.cronJob), Conditions: ready},
	{Kind: v1.IngressKind, Tab: "Ingresses", Title: "Ingresses", facts: alone(ingress.Facts), Conditions: ready},
	{Kind: v1.FloatingAddressKind, Tab: "Ingresses", Title: "Floating addresses", facts: alone(network.FloatingFacts), Conditions: ready},
	{Kind: v1.NotificationKind, Tab: "Overview", facts: alone(alerts.Facts), Conditions: ready},
	{Kind: v1.VolumeKind, Tab: "Volumes", Title: "Volumes", facts: describe(describer.volume),
		Conditions: []string{v1.ConditionReady, v1.ConditionFits}},
	{Kind: v1.CertificateKind, Tab: "Ingresses", Title: "Certificates", facts: alone(ingress.CertificateFacts),
		Conditions: []string{v1.ConditionReady, v1.ConditionIssuing}},
	{Kind: v1.SetKind, Tab: "Sources", Title: "Directories", record: true, Conditions: deployed},
	{Kind: v1.BackupTargetKind, Tab: "Volumes", Title: "Backup targets", facts: describe(describer.backupTarget),
		Conditions: []string{v1.ConditionReady, v1.ConditionBackupAccepted}},
	{Kind: v1.BackupSeriesKind, Tab: "Volumes", Title: "Backups", facts: describe(describer.backupSeries), record: true,
		Conditions: []string{v1.ConditionBackedUp}},
	{Kind: v1.UpgradeKind, Tab: "Nodes", facts: describer.upgrade,
		Conditions: []string{upgrades.ConditionUpgraded, upgrades.ConditionConfirmed, upgrades.ConditionRolledBack}},
	{Kind: v1.RelayKind, Tab: "Overview"},
	{Kind: v1.LogTargetKind, Tab: "Nodes", Title: "Log targets", facts: describe(describer.logTarget),
		Conditions: []string{v1.ConditionReady, v1.ConditionLogTargetAccepted}},
	{Kind: v1.LogShipperKind, Tab: "Nodes", Title: "Log shippers", facts: describe(describer.logShipper), record: true,
		Conditions: []string{v1.ConditionSending, v1.ConditionLossless}},
	{Kind: v1.CustomResourceKind, Tab: "Custom", facts: describe(describer.customResource), Conditions: ready},

	{Kind: v1.CustomResourceDefinitionKind, facts: describe(describer.definition)},
	{Kind: v1.ClusterKind, facts: describe(describer.cluster)},
	{Kind: v1.ConfigKind, facts: describer.data},
	{Kind: v1.SecretKind, facts: describer.data},
	{Kind: v1.IssuerKind, facts: describe(describer.issuer)},
	{Kind: v1.VIPKind, facts: describe(describer.vip)},
	{Kind: v1.EventKind, facts: describe(describer.event), record: true},
	{Kind: v1.RevisionKind, record: true}, {Kind: v1.ContentRevisionKind, record: true}, {Kind: v1.SetRevisionKind, record: true},
	{Kind: v1.ImageCopyKind, record: true},
	{Kind: v1.VolumeOperationKind, facts: alone(volumes.OperationFacts), record: true},
	{Kind: v1.ProjectKind, facts: describe(describer.project)},
}

// DescriptorOf returns the descriptor of a kind, or the zero value.
func DescriptorOf(kind string) Descriptor {
	if i := slices.IndexFunc(descriptors, func(d Descriptor) bool { return d.Name == kind }); i >= 0 {
		return descriptors[i]
	}
	return Descriptor{}
}

// ListedKinds returns the kinds of get all.
func ListedKinds() []*meta.Kind {
	return slices.DeleteFunc(slices.Clone(v1.Kinds), func(k *meta.Kind) bool { return DescriptorOf(k.Name).record })
}

// KindsOfTab returns the kinds that a tab of the web page lists, in the order of get all.
func KindsOfTab(tab string) []*meta.Kind {
	return slices.DeleteFunc(slices.Clone(v1.Kinds), func(k *meta.Kind) bool { return DescriptorOf(k.Name).Tab != tab })
}
