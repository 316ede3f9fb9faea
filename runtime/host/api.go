package host

// API is what the API of a node offers of its machine. Connections to other nodes implement it, too.
type API interface {
	Logs
	Images
	Pulls
	TaskExec
	Meter
	Snapshots
	VolumeData
	VolumeBackups
}
