package host

import (
	"context"
	"fmt"
	"os"
	"runtime"
	"strings"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

// Machine describes this node.
type Machine interface{ Facts() Facts }

// Facts are what a node reports about itself.
type Facts struct {
	OS, Arch                  string   // as Go names them
	Platforms                 []string // of the images that it runs; nil: those of every machine of its architecture
	Hostname, Kernel, Version string
	Capacity                  v1.ResourceList
	Devices                   map[string]int      // available to tasks, by class; nil: none
	DeviceNames               map[string][]string // aliases of some, with the devices that each stands for

	// FallbackVersion is that of the last confirmed program while an unconfirmed one runs, and else "".
	FallbackVersion string
}

// LocalMachine is the machine that this process runs on.
type LocalMachine struct {
	Version string
	// Platforms is the value of Facts.Platforms.
	Platforms []string
	// Devices returns the values of Facts.Devices and Facts.DeviceNames; nil: there are none.
	Devices func() (map[string]int, map[string][]string)
	// FallbackVersion returns the value of Facts.FallbackVersion. It may be nil.
	FallbackVersion func() string
}

// Facts implements Machine. What cannot be read stays zero, and then nothing that reserves it is placed here.
func (m LocalMachine) Facts() Facts {
	f := Facts{OS: runtime.GOOS, Arch: runtime.GOARCH, Platforms: m.Platforms, Version: m.Version, Kernel: firstLine("/proc/sys/kernel/osrelease")}
	f.Hostname, _ = os.Hostname()
	var memory, pids int64
	_, _ = fmt.Sscanf(firstLine("/proc/meminfo"), "MemTotal: %d kB", &memory)
	_, _ = fmt.Sscan(firstLine("/proc/sys/kernel/threads-max"), &pids)
	f.Capacity = v1.ResourceList{CPU: meta.CPU(1000 * runtime.NumCPU()), Memory: meta.Bytes(memory << 10), Pids: pids}
	if m.Devices != nil {
		f.Devices, f.DeviceNames = m.Devices()
	}
	if m.FallbackVersion != nil {
		f.FallbackVersion = m.FallbackVersion()
	}
	return f
}

func firstLine(path string) string {
	data, _ := os.ReadFile(path)
	line, _, _ := strings.Cut(string(data), "\n")
	return line
}

// Meter measures the resource usage of this node.
type Meter interface {
	Usage(ctx context.Context) (Usage, error)
}

// Usage is what the node and its running tasks have used up to a time. Rates are the difference of two.
type Usage struct {
	Node               string
	Time               time.Time
	Total              Counters // of the machine; network without loopback and the links of tasks
	Cores              int
	DiskSize, DiskUsed int64 // of the file system with the data directory
	Tasks              []TaskUsage
	Peers              []PeerState // the other nodes, as this one reaches them
	// MeshReceived and MeshSent are bytes of all tunnels since warren started.
	MeshReceived, MeshSent int64
}

// TaskUsage is the usage of one attempt of a task.
type TaskUsage struct {
	Name, Service string
	Attempt       int
	Counters
}

// Counters grow from the start of what is counted, except Memory and Pids, which are present values.
type Counters struct {
	CPU                         time.Duration
	Memory, MemoryLimit         int64 // bytes; memory without what the kernel can reclaim at once. 0 means no limit
	Received, Sent, Read, Wrote int64 // bytes of network and disk
	Pids                        int64
}
