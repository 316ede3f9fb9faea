package node

import (
	"context"
	"time"

	"github.com/go-logr/logr"

	"warren.io/warren/apis/meta"
	"warren.io/warren/apis/rpc"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/backup"
	"warren.io/warren/runtime/node/agent"
	"warren.io/warren/runtime/node/controlplane"
	"warren.io/warren/runtime/node/logs"
)

// Version is the version of this program.
var Version = "unknown"

// Built is the time of the newest change in this program. It orders the builds of one release.
var Built time.Time

// Config holds what a node is started with.
type Config struct {
	agent.Options
	DataDir, RunDir string
	NodeName        string // "" for the host name

	ManifestsDir, ImagesDir, BundlesDir string // "" for none
	// ManifestsOnFailure and ManifestsHealthTimeout are for ManifestsDir what onFailure and healthTimeout are for a GitSource.
	ManifestsOnFailure     v1.SourceFailure
	ManifestsHealthTimeout time.Duration
	ManifestsDecryption    string // the name of a Secret

	// ListenFlag and AdvertiseFlag are the flags, Listen and Advertise what the node makes of them: where it serves the API, and where other machines
	// reach that. AddressDetected means that it has found Advertise itself.
	ListenFlag, AdvertiseFlag string
	Listen, Advertise         string
	AddressDetected           bool

	Managers      []string // more addresses of managers to try
	MetricsListen string
	Pprof         bool
	UnlockKeyFile string
	ReleaseKeys   string // the file with the public keys whose releases this node runs
	RelayToken    string
	// EnrollmentToken has a blank machine wait for its approval, in place of founding a cluster.
	EnrollmentToken string
	Backups         backup.Schedule
	Networks        controlplane.Networks // of a new cluster

	// OwnSettings are those of the Options that the machine has set, and that therefore win over the cluster's. Its proxies
	// come from the environment. LockedSettings are never taken from the cluster.
	OwnSettings    v1.NodeSettings
	LockedSettings []v1.SettingName

	// VolumePool is a result of pool.ParseSize. With 0, the volumes stay where they are.
	VolumePool meta.Bytes
	// EvictionOff keeps the node from stopping tasks when memory or disk runs out.
	EvictionOff bool

	// Addons are the features beyond the core. Package addons has the list.
	Addons []NewAddon

	// Operations is nil for a node that serves none.
	Operations *Operations

	// Join is called in place of founding a cluster if the data directory has no node. It may be nil.
	Join func(context.Context) error

	Log       logr.Logger
	LogBuffer *logs.LogBuffer // of Log
}

// Operations is what a node needs to check, restart and reboot itself on request.
type Operations struct {
	// RebootCommand is a program with its arguments. Without one, only a service of systemd can reboot its machine.
	RebootCommand string
	// Check runs warren check.
	Check func(context.Context) (*rpc.NodeCheckResponse, error)
	// ReadConfig returns what the node would be started with now.
	ReadConfig func() (Config, error)
}
