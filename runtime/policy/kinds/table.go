package kinds

import v1 "warren.io/warren/apis/v1"

const viewer, operator, admin = v1.RoleViewer, v1.RoleOperator, v1.RoleAdmin

// table has a descriptor for each kind. The fields are not named, so that the compiler asks for every answer.
var table = map[string]Descriptor{
	"Cluster":   {Roles{viewer, admin, admin}, Reduced, public, OnDisk, Reverted, whole, NoHealth},
	"Node":      {Roles{viewer, operator, admin}, Reduced, nodeView, OnDisk, Reverted, stripped(stripNode), Assessed},
	"Upgrade":   {Roles{viewer, admin, admin}, Unseen, hidden, NotSent, Reverted, whole, Assessed},
	"Authority": {Roles{admin, admin, admin}, Unseen, hidden, NotSent, NotInSets, whole, NoHealth},
	"Token":     {Roles{admin, admin, admin}, Unseen, hidden, NotSent, NotInSets, whole, NoHealth},
	"User":      {Roles{admin, admin, admin}, Unseen, hidden, NotSent, NeverRestored, whole, NoHealth},    // but users see themselves
	"Relay":     {Roles{viewer, admin, admin}, Unseen, hidden, NotSent, NotInSets, whole, Assessed},       // it opens a way into the cluster
	"Project":   {Roles{viewer, admin, admin}, Readable, hidden, NotSent, NeverRestored, whole, NoHealth}, // a revoked grant stays so
	"Event": {Roles{viewer, admin, admin}, Readable, toNode(func(e *v1.Event) string { return e.Spec.Node }),
		InMemory, NotInSets, reports, NoHealth},

	// A limited user sees only the copies of imports, which apply compares with what runs.
	"Service":   {Roles{viewer, operator, operator}, Writable, partly(onlyImages), OnDisk, KeepCredentials, whole, Assessed},
	"Revision":  {Roles{viewer, admin, admin}, Readable, hidden, NotSent, NotInSets, whole, NoHealth},
	"ImageCopy": {Roles{viewer, admin, admin}, Readable, hidden, NotSent, NotInSets, whole, NoHealth},
	"Job":       {Roles{viewer, operator, operator}, Writable, hidden, NotSent, KeepCredentials, whole, Assessed},
	"CronJob": {Roles{viewer, operator, operator}, Writable, toNode(func(c *v1.CronJob) string { return c.Status.Binding.Node }),
		OnDisk, KeepCredentials, whole, Assessed},
	"Task": {Roles{viewer, admin, operator}, Deletable, toNode(func(t *v1.Task) string { return t.Spec.Node }),
		OnDisk, NotInSets, whole, Represented},

	// Nobody reads the values of a Secret. A worker gets them in a Delivery, if one of its tasks uses them.
	"Secret":          {Roles{operator, operator, operator}, Writable, hidden, NotSent, Reverted, whole, NoHealth},
	"Config":          {Roles{viewer, operator, operator}, Writable, hidden, NotSent, Reverted, whole, NoHealth},
	"ContentRevision": {Roles{operator, admin, admin}, Deletable, hidden, NotSent, NotInSets, whole, NoHealth},
	"Delivery": {Roles{operator, admin, admin}, Unseen, toNode(func(d *v1.Delivery) string { return d.Spec.Node }),
		Erased, NotInSets, whole, NoHealth},

	"Volume":          {Roles{viewer, operator, operator}, Writable, volumeView, OnDisk, KeepCredentials, stripped(stripVolume), Assessed},
	"VolumeOperation": {Roles{viewer, operator, operator}, Writable, hidden, NotSent, NotInSets, whole, NoHealth},

	// Operators ask for renewals of certificates, whose keys nobody sees. Nodes claim a floating address in the local network.
	"VIP":             {Roles{viewer, admin, admin}, Readable, public, OnDisk, NotInSets, whole, NoHealth},
	"Ingress":         {Roles{viewer, operator, operator}, Writable, partly(onlyRoutes), OnDisk, KeepCredentials, whole, Assessed},
	"Certificate":     {Roles{viewer, operator, admin}, Readable, hidden, NotSent, NotInSets, whole, Assessed},
	"Issuer":          {Roles{viewer, admin, admin}, Public, hidden, NotSent, NotInSets, whole, NoHealth},
	"FloatingAddress": {Roles{viewer, admin, admin}, Unseen, partly(onlyAddress), OnDisk, Reverted, whole, Assessed},

	// The manifests of a source are applied with all rights. Only what operators may write can be on trial, and the
	// leader writes the earlier objects of a trial with all rights.
	"GitSource":   {Roles{viewer, admin, admin}, Writable, hidden, NotSent, Kept, whole, Assessed},
	"Bundle":      {Roles{viewer, admin, admin}, Unseen, hidden, NotSent, NeverRestored, whole, Assessed},
	"Set":         {Roles{viewer, admin, admin}, Readable, hidden, NotSent, NotInSets, whole, Assessed},
	"SetRevision": {Roles{admin, admin, admin}, Unseen, hidden, NotSent, NotInSets, whole, NoHealth},
	"Trial":       {Roles{viewer, operator, operator}, Unseen, partly(withoutChanges), OnDisk, Reverted, whole, NoHealth},

	// The controller of a custom resource would act for a limited writer with the rights of an operator.
	"CustomResourceDefinition": {Roles{viewer, admin, admin}, Public, hidden, NotSent, Reverted, whole, NoHealth},
	"CustomResource": {Roles{viewer, operator, operator}, Readable, hidden, NotSent, Reverted,
		stripped[*v1.CustomResource](stripStatus), Assessed},

	// Messages, logs and the keys of the cluster go wherever these say. The health of a volume depends on its series.
	"Notification": {Roles{viewer, admin, admin}, Unseen, hidden, NotSent, NeverRestored, stripped[*v1.Notification](stripStatus), Assessed},
	"LogTarget":    {Roles{viewer, admin, admin}, Unseen, hidden, NotSent, NeverRestored, stripped[*v1.LogTarget](stripStatus), Assessed},
	"BackupTarget": {Roles{viewer, admin, admin}, Unseen, hidden, NotSent, NeverRestored, stripped(stripBackupTarget), Assessed},
	"LogShipper": {Roles{viewer, admin, admin}, Unseen, toNode(func(s *v1.LogShipper) string { return s.Spec.Node }),
		Erased, NotInSets, reports, Represented},
	"BackupSeries": {Roles{viewer, admin, admin}, Excerpt, toNode(func(s *v1.BackupSeries) string { return s.Spec.Node }),
		Erased, NotInSets, omitted, Represented},
}
