package host

import "time"

// Event is something that users should know about this machine or one of its tasks.
type Event struct {
	Task, Volume    string // what it is about; neither means the machine
	Warning         bool
	Reason, Message string
	Images          []string // that were removed
}

// Reasons of events.
const (
	ReasonImagesRemoved    = "ImagesRemoved" // for lack of space
	ReasonDiskFull         = "DiskFull"      // and no image can be removed
	ReasonImageDamaged     = "ImageDamaged"
	ReasonImageRepaired    = "ImageRepaired"
	ReasonImagePatched     = "ImagePatched"     // a pull has downloaded only what had changed
	ReasonDeltaInvalid     = "DeltaInvalid"     // so the whole layer is downloaded
	ReasonDatabaseRepaired = "DatabaseRepaired" // containerd's database was damaged and was recreated
	ReasonNotEnforced      = "NotEnforced"      // a limit that the kernel does not support
	ReasonUnmounted        = "Unmounted"        // the image declares a volume at which the task has no mount
	ReasonServerSilent     = "ServerSilent"     // the server of a share that a task has mounted does not answer
	ReasonServerBack       = "ServerBack"       // it answers again
	ReasonKilled           = "Killed"           // a task that did not stop when asked to
	ReasonPreStop          = "PreStopFailed"
	ReasonFilesReplaced    = "FilesReplaced" // those of a secret or config in a running task, or the attempt failed
	ReasonMeshFailed       = "MeshFailed"    // this node cannot connect to the mesh
	ReasonMeshJoined       = "MeshJoined"    // it can again
)

// Measurement is something that a host has done or observed, for metrics.
type Measurement struct {
	Kind     MeasurementKind
	Outcome  string        // one of a few words, see MeasurementKind
	Restart  bool          // of a start: not the first of its task
	Duration time.Duration // of starts and pulls
	Bytes    int64         // of ImageBytes
}

// MeasurementKind is the kind of a measurement.
type MeasurementKind string

// Kinds of measurements.
const (
	TaskStart  MeasurementKind = "start" // Outcome is started, failed or rejected; without the time of the pull
	TaskExit   MeasurementKind = "exit"  // by itself. Outcome is completed, failed, oom_killed, disk_limit, evicted or lost
	ImagePull  MeasurementKind = "pull"  // Outcome is pulled, failed or given_up
	ImageBytes MeasurementKind = "bytes" // received from a registry
)
