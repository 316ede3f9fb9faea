package kinds

import v1 "warren.io/warren/apis/v1"

const viewer, operator, admin = v1.RoleViewer, v1.RoleOperator, v1.RoleAdmin

// table has a descriptor for each kind. The fields are not named, so that the compiler asks for every answer.
var table = map[string]Descriptor{
	"Cluster":   {Roles{viewer, admin, admin}, public, OnDisk, Reverted, whole, NoHealth},
	"Node":      {Roles{viewer, operator, admin}, nodeView, OnDisk, Reverted, stripped(stripNode), Assessed},
	"Upgrade":   {Roles{viewer, admin, admin}, hidden, NotSent, Reverted, whole, Assessed},
	"Authority": {Roles{admin, admin, admin}, hidden, NotSent, NotInSets, whole, NoHealth},
	"Token":     {Roles{admin, admin, admin}, hidden, NotSent, NotInSets, whole, NoHealth},
	"User":      {Roles{admin, admin, admin}, hidden, NotSent, NeverRestored, whole, NoHealth},  // but users see themselves
	"Relay":     {Roles{viewer, admin, admin}, hidden, NotSent, NotInSets, whole, Assessed},     // it opens a way into the cluster
	"Project":   {Roles{viewer, admin, admin}, hidden, NotSent, NeverRestored, whole, NoHealth}, // a revoked grant stays so
	"Event": {Roles{viewer, admin, admin}, toNode(func(e *v1.Event) string { return e.Spec.Node }),
		InMemory, NotInSets, reports, NoHealth},

	"Service":   {Roles{viewer, operator, operator}, partly(onlyImages), OnDisk, KeepCredentials, whole, Assessed},
	"Revision":  {Roles{viewer, admin, admin}, hidden, NotSent, NotInSets, whole, NoHealth},
	"ImageCopy": {Roles{viewer, admin, admin}, hidden, NotSent, NotInSets, whole, NoHealth},
	"Job":       {Roles{viewer, operator, operator}, hidden, NotSent, KeepCredentials, whole, Assessed},
	"CronJob": {Roles{viewer, operator, operator}, toNode(func(c *v1.CronJob) string { return c.Status.Binding.Node }),
		OnDisk, KeepCredentials, whole, Assessed},
	"Task": {Roles{viewer, admin, operator}, toNode(func(t *v1.Task) string { return t.Spec.Node }),
		OnDisk, NotInSets, whole, Represented},

	// Nobody reads the values of a Secret. A worker gets them in a Delivery, if one of its tasks uses them.
	"Secret":          {Roles{operator, operator, operator}, hidden, NotSent, Reverted, whole, NoHealth},
	"Config":          {Roles{viewer, operator, operator}, hidden, NotSent, Reverted, whole, NoHealth},
	"ContentRevision": {Roles{operator, admin, admin}, hidden, NotSent, NotInSets, whole, NoHealth},
	"Delivery": {Roles{operator, admin, admin}, toNode(func(d *v1.Delivery) string { return d.Spec.Node }),
		Erased, NotInSets, whole, NoHealth},

	"Volume":          {Roles{viewer, operator, operator}, volumeView, OnDisk, KeepCredentials, stripped(stripVolume), Assessed},
	"VolumeOperation": {Roles{viewer, operator, operator}, hidden, NotSent, NotInSets, whole, NoHealth},

	// Operators ask for renewals of certificates, whose keys nobody sees. Nodes claim a floating address in the local network.
	"VIP":             {Roles{viewer, admin, admin}, public, OnDisk, NotInSets, whole, NoHealth},
	"Ingress":         {Roles{viewer, operator, operator}, partly(onlyRoutes), OnDisk, KeepCredentials, whole, Assessed},
	"Certificate":     {Roles{viewer, operator, admin}, hidden, NotSent, NotInSets, whole, Assessed},
	"Issuer":          {Roles{viewer, admin, admin}, hidden, NotSent, NotInSets, whole, NoHealth},
	"FloatingAddress": {Roles{viewer, admin, admin}, partly(onlyAddress), OnDisk, Reverted, whole, Assessed},

	// The manifests of a source are applied with all rights. Only what operators may write can be on trial.
	"GitSource":   {Roles{viewer, admin, admin}, hidden, NotSent, Kept, whole, Assessed},
	"Bundle":      {Roles{viewer, admin, admin}, hidden, NotSent, NeverRestored, whole, Assessed},
	"Set":         {Roles{viewer, admin, admin}, hidden, NotSent, NotInSets, whole, Assessed},
	"SetRevision": {Roles{admin, admin, admin}, hidden, NotSent, NotInSets, whole, NoHealth},
	"Trial":       {Roles{viewer, operator, operator}, partly(withoutChanges), OnDisk, Reverted, whole, NoHealth},

	"CustomResourceDefinition": {Roles{viewer, admin, admin}, hidden, NotSent, Reverted, whole, NoHealth},
	"CustomResource": {Roles{viewer, operator, operator}, hidden, NotSent, Reverted,
		stripped[*v1.CustomResource](stripStatus), Assessed},

	// Messages, logs and the keys of the cluster go wherever these say.
	"Notification": {Roles{viewer, admin, admin}, hidden, NotSent, NeverRestored, stripped[*v1.Notification](stripStatus), Assessed},
	"LogTarget":    {Roles{viewer, admin, admin}, hidden, NotSent, NeverRestored, stripped[*v1.LogTarget](stripStatus), Assessed},
	"BackupTarget": {Roles{viewer, admin, admin}, hidden, NotSent, NeverRestored, stripped(stripBackupTarget), Assessed},
	"LogShipper": {Roles{viewer, admin, admin}, toNode(func(s *v1.LogShipper) string { return s.Spec.Node }),
		Erased, NotInSets, reports, Represented},
	"BackupSeries": {Roles{viewer, admin, admin}, toNode(func(s *v1.BackupSeries) string { return s.Spec.Node }),
		Erased, NotInSets, omitted, Represented},
}
