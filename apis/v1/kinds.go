// Package v1 defines the kinds of Warren. There is one file for each: spec, status, defaults, validation, index and columns.
package v1

import (
	"fmt"
	"time"

	"warren.io/warren/apis/meta"
)

// Kinds are all kinds, in the order of `get all`.
var Kinds = meta.Kinds{ClusterKind, NodeKind, ServiceKind, JobKind, CronJobKind, IngressKind, CertificateKind, IssuerKind, FloatingAddressKind,
	ConfigKind, SecretKind, VolumeKind, VolumeOperationKind, VIPKind, TaskKind, RevisionKind,
	ContentRevisionKind, ImageCopyKind, GitSourceKind, BundleKind, SetKind, SetRevisionKind, TrialKind, NotificationKind,
	BackupTargetKind, BackupSeriesKind, LogTargetKind, LogShipperKind, UpgradeKind, CustomResourceDefinitionKind, CustomResourceKind,
	RelayKind, ProjectKind, TokenKind, UserKind, AuthorityKind, DeliveryKind, EventKind}

// The kinds.
var (
	ClusterKind   = meta.Define[ClusterSpec, ClusterStatus](meta.Kind{Columns: clusterColumns, UserUpdates: true, CheckImmutable: clusterFixed, CheckChange: checkNetworkChange, CheckPermissions: checkNarrowedGrants})
	NodeKind      = meta.Define[NodeSpec, NodeStatus](meta.Kind{Short: []string{"no"}, Columns: nodeColumns, UserUpdates: true, UserDeletes: true, CheckDelete: nodeRemovable})
	ServiceKind   = meta.Define[ServiceSpec, ServiceStatus](meta.Kind{Short: []string{"svc"}, Columns: serviceColumns, UserWrites: true, Claims: serviceClaims, CheckPermissions: servicePermit, Index: serviceIndex})
	ConfigKind    = meta.Define[ConfigSpec, ConfigStatus](meta.Kind{Short: []string{"cm", "configmap"}, Columns: configColumns, UserWrites: true})
	SecretKind    = meta.Define[SecretSpec, SecretStatus](meta.Kind{Columns: secretColumns, UserWrites: true})
	VolumeKind    = meta.Define[VolumeSpec, VolumeStatus](meta.Kind{Short: []string{"vol"}, Columns: volumeColumns, UserWrites: true, Index: volumeIndex, HostedOn: volumeHostedOn, CheckImmutable: volumeFixed})
	DeliveryKind  = meta.Define[DeliverySpec, DeliveryStatus](meta.Kind{Plural: "deliveries", Columns: deliveryColumns, Index: deliveryIndex})
	TaskKind      = meta.Define[TaskSpec, TaskStatus](meta.Kind{Short: []string{"ta"}, Columns: taskColumns, Index: taskIndex, UserDeletes: true, HostedOn: taskHostedOn})
	RevisionKind  = meta.Define[RevisionSpec, RevisionStatus](meta.Kind{Short: []string{"rev"}, Columns: revisionColumns, Index: revisionIndex})
	ImageCopyKind = meta.Define[ImageCopySpec, ImageCopyStatus](meta.Kind{Plural: "imagecopies", Columns: imageCopyColumns, UserDeletes: true})
	VIPKind       = meta.Define[VIPSpec, VIPStatus](meta.Kind{Columns: vipColumns, Index: vipIndex, Claims: vipClaims})
	GitSourceKind = meta.Define[GitSourceSpec, GitSourceStatus](meta.Kind{Short: []string{"git"}, Columns: gitSourceColumns, UserWrites: true})
	BundleKind    = meta.Define[BundleSpec, BundleStatus](meta.Kind{Columns: bundleColumns, UserWrites: true})
	TrialKind     = meta.Define[TrialSpec, TrialStatus](meta.Kind{Columns: trialColumns, UserWrites: true, CheckImmutable: trialFixed, CheckDelete: trialRemovable})
	TokenKind     = meta.Define[TokenSpec, TokenStatus](meta.Kind{Columns: tokenColumns, UserDeletes: true})
	UserKind      = meta.Define[UserSpec, UserStatus](meta.Kind{Columns: userColumns, UserUpdates: true, UserDeletes: true})
	AuthorityKind = meta.Define[AuthoritySpec, AuthorityStatus](meta.Kind{Plural: "authorities", Columns: authorityColumns})
	EventKind     = meta.Define[EventSpec, EventStatus](meta.Kind{Short: []string{"ev"}, Columns: eventColumns, Index: eventIndex, Sort: byLast})

	VolumeOperationKind = meta.Define[VolumeOperationSpec, VolumeOperationStatus](meta.Kind{Columns: volumeOperationColumns, UserRequests: true,
		UserDeletes: true, CheckImmutable: volumeOperationFixed})
	ContentRevisionKind = meta.Define[ContentRevisionSpec, ContentRevisionStatus](meta.Kind{Columns: contentRevisionColumns,
		Index: contentRevisionIndex, UserDeletes: true})
	SetKind         = meta.Define[SetSpec, SetStatus](meta.Kind{Columns: setColumns, UserDeletes: true})
	SetRevisionKind = meta.Define[SetRevisionSpec, SetRevisionStatus](meta.Kind{Columns: setRevisionColumns, Index: setRevisionIndex})

	NotificationKind = meta.Define[NotificationSpec, NotificationStatus](meta.Kind{Columns: notificationColumns, UserWrites: true})
)

// Indexes.
const (
	ByNode    = "node"    // the name of the node, "" for tasks without one; VIPs: each node with a backend
	ByService = "service" // the name of the service
	ByAbout   = "about"   // events: kind and name of the resource
	ByAddress = "address" // VIPs: the address, "" for those without one
	BySource  = "source"  // services and tasks: kind and name of each Secret and Config that they use; services: also of each Volume
)

func column[R any, P meta.Ptr[R]](name string, value func(P, time.Time) string) meta.Column {
	return meta.Column{Name: name, Value: func(o meta.Object, now meta.Clock) string { return value(o.(P), now) }}
}

func wideColumn[R any, P meta.Ptr[R]](name string, value func(P, time.Time) string) meta.Column {
	c := column(name, value)
	c.Wide = true
	return c
}

// Age formats the time since t with one unit: 5s, 3m, 12d.
func Age(t, now time.Time) string {
	if t.IsZero() {
		return "-"
	}
	d := max(now.Sub(t), 0)
	switch {
	case d < 2*time.Minute:
		return fmt.Sprintf("%ds", int(d.Seconds()))
	case d < 3*time.Hour:
		return fmt.Sprintf("%dm", int(d.Minutes()))
	case d < 48*time.Hour:
		return fmt.Sprintf("%dh", int(d.Hours()))
	}
	return fmt.Sprintf("%dd", int(d.Hours()/24))
}

// Size formats bytes with up to three digits in binary units, for tables.
func Size(b meta.Bytes) string {
	n, units := float64(b), []string{"B", "Ki", "Mi", "Gi", "Ti"}
	i := 0
	for n >= 1024 && i < len(units)-1 {
		n, i = n/1024, i+1
	}
	if n >= 100 || i == 0 || n == float64(int64(n)) {
		return fmt.Sprintf("%.0f%s", n, units[i])
	}
	return fmt.Sprintf("%.1f%s", n, units[i])
}

func shortDigest(d string) string {
	if len(d) > 19 {
		return d[:19]
	}
	return d
}
