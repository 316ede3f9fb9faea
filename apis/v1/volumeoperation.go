package v1

import (
	"cmp"
	"slices"
	"time"

	"warren.io/warren/apis/meta"
)

// VolumeOperation is a one-time operation on the data of a volume. The warrenctl volume verbs create it, so that they never change a spec that
// a manifest owns. It is deleted a day after it has ended.
type VolumeOperation = meta.Resource[VolumeOperationSpec, VolumeOperationStatus]

// VolumeOperationSpec is written by whoever asks for the operation.
type VolumeOperationSpec struct {
	// Volume is the name of the volume.
	Volume string `json:"volume"`
	// Type is Restore, Reset, Move, Backup, Promote or Convert.
	Type VolumeOperationType `json:"type" project:"confined"`
	// Node is where the data is to be afterwards. A Backup has none.
	Node string `json:"node,omitempty" project:"confined"`
	// Data is the kept data on that node which a Restore puts in place, like db-17.
	Data string `json:"data,omitempty"`
	// File is where the data of a Restore came from. Setting it in a Backup reports that the backup is complete.
	File string `json:"file,omitempty" project:"confined"`
	// StopTasks stops the tasks that use the volume while a Backup runs.
	StopTasks bool `json:"stopTasks,omitempty" project:"confined"`
	// Renewals is raised by the client that takes a Backup. The operation fails if it stays the same for a minute.
	Renewals int `json:"renewals,omitempty" project:"confined"`
}

// VolumeOperationType is what an operation does.
type VolumeOperationType string

// The values of VolumeOperationType.
const (
	OperationRestore VolumeOperationType = "Restore" // replace the data by kept data; the present data becomes a snapshot
	OperationReset   VolumeOperationType = "Reset"   // the same, by an empty directory
	OperationMove    VolumeOperationType = "Move"
	OperationBackup  VolumeOperationType = "Backup"
	OperationPromote VolumeOperationType = "Promote" // give the volume to its standby, without what was written since the last copy
	OperationConvert VolumeOperationType = "Convert" // move the data into the automatic pool of its node
)

// BackupLease is how long a Backup lasts without being renewed.
const BackupLease = time.Minute

// VolumeOperationStatus is written by the controller volumes.
type VolumeOperationStatus struct {
	// Phase is Running, Succeeded or Failed; empty while the operation waits for another one.
	Phase OperationPhase `json:"phase,omitempty"`
	// Message is why the operation has failed.
	Message string `json:"message,omitempty"`
	// VolumeUID is the volume that the operation began with. It never continues with another one of the same name.
	VolumeUID int64 `json:"volumeUID,omitempty"`
	// Turn is that of the volume's status.step which carries out the operation.
	Turn int64 `json:"turn,omitempty"`
	// TasksStopped is set once no task uses the volume, for a Backup with stopTasks.
	TasksStopped bool `json:"tasksStopped,omitempty"`
	// Snapshot has the data that was replaced, if there was any.
	Snapshot string `json:"snapshot,omitempty"`
	// ObservedGeneration is the generation of the spec that was seen last.
	ObservedGeneration int64 `json:"observedGeneration,omitempty"`
	// Updated is when the operation began, was renewed or ended.
	Updated time.Time `json:"updated,omitzero"`
}

// OperationPhase is how far an operation is.
type OperationPhase string

// The values of OperationPhase.
const (
	OperationRunning   OperationPhase = "Running"
	OperationSucceeded OperationPhase = "Succeeded"
	OperationFailed    OperationPhase = "Failed"
)

// Terminal reports whether the operation has ended.
func (p OperationPhase) Terminal() bool { return p == OperationSucceeded || p == OperationFailed }

// Kind implements meta.Spec.
func (*VolumeOperationSpec) Kind() string { return "VolumeOperation" }

// Default implements meta.Spec.
func (*VolumeOperationSpec) Default() {}

// Validate implements meta.Spec.
func (s *VolumeOperationSpec) Validate(p *meta.Problems, at string) {
	if why := meta.CheckName(s.Volume); why != "" {
		p.Add(at+".volume", "%s", why)
	}
	types := []string{string(OperationRestore), string(OperationReset), string(OperationMove), string(OperationBackup), string(OperationPromote),
		string(OperationConvert)}
	if !slices.Contains(types, string(s.Type)) {
		p.Add(at+".type", "%s", notAllowed(string(s.Type), types))
	}
	if why := meta.CheckName(s.Node); s.Type != OperationBackup && why != "" {
		p.Add(at+".node", "%s", why)
	}
	switch name, _ := ParseDataID(s.Data); {
	case s.Type == OperationRestore && name == "":
		p.Add(at+".data", "%q is not kept data, which has a name like db-17", s.Data)
	case s.Type != OperationRestore && s.Data != "":
		p.Add(at+".data", "is only for a Restore")
	}
}

// volumeOperationFixed refuses changes to what was asked for.
func volumeOperationFixed(was, is meta.Object, p *meta.Problems) {
	old, now := was.(*VolumeOperation).Spec, is.(*VolumeOperation).Spec
	if old.File, old.Renewals = now.File, now.Renewals; old != now {
		p.Add("spec", "only file and renewals can change; create another operation")
	}
}

// NewestBackups returns the newest Backup that succeeded for each volume, by the name of the volume.
func NewestBackups(all []*VolumeOperation) map[string]*VolumeOperation {
	newest := map[string]*VolumeOperation{}
	for _, op := range all {
		good := op.Spec.Type == OperationBackup && op.Status.Phase == OperationSucceeded && op.Spec.File != NoBackupFile
		if old := newest[op.Spec.Volume]; good && (old == nil || old.Metadata.UID < op.Metadata.UID) {
			newest[op.Spec.Volume] = op
		}
	}
	return newest
}

// NoBackupFile completes a Backup whose data did not go into a backup file, as with an export.
const NoBackupFile = "-"

var volumeOperationColumns = []meta.Column{
	column("VOLUME", func(o *VolumeOperation, _ time.Time) string { return o.Spec.Volume }),
	column("TYPE", func(o *VolumeOperation, _ time.Time) string { return string(o.Spec.Type) }),
	column("PHASE", func(o *VolumeOperation, _ time.Time) string { return cmp.Or(string(o.Status.Phase), "Pending") }),
	column("AGE", func(o *VolumeOperation, now time.Time) string { return Age(o.Metadata.Created, now) }),
	wideColumn("MESSAGE", func(o *VolumeOperation, _ time.Time) string { return cmp.Or(o.Status.Message, o.Spec.File, "-") }),
}
