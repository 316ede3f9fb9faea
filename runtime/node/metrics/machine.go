package metrics

import (
	"bytes"
	"context"
	"os"
	"strconv"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/sys/unix"

	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/internal/metric"
)

var (
	infoDesc       = metric.Desc("warren_info", "1; the name of the node and the version of warren.", "node", "version")
	leaderDesc     = metric.Desc("warren_leader", "1 on the leader.")
	writtenDesc    = metric.Desc("warren_process_written_bytes_total", "Bytes that the warren process has written to disks.")
	nodeCores      = metric.Desc("warren_node_cpu_cores", "Cores of the machine.")
	nodeCPU        = metric.Desc("warren_node_cpu_seconds_total", "Processor time of the machine.")
	nodeMemory     = metric.Desc("warren_node_memory_bytes", "Memory of the machine.")
	nodeMemoryUsed = metric.Desc("warren_node_memory_used_bytes", "Memory that is not available.")
	nodeDisk       = metric.Desc("warren_node_disk_size_bytes", "Size of the file system of the data directory.")
	nodeDiskFree   = metric.Desc("warren_node_disk_free_bytes", "Free space there for warren.")
	nodeNetwork    = metric.Desc("warren_node_network_bytes_total", "Traffic of the machine's own network links.", "direction")
	nodeIO         = metric.Desc("warren_node_disk_io_bytes_total", "Bytes read from and written to the machine's disks.", "direction")

	meshPeers   = metric.Desc("warren_mesh_peers", "Other nodes by how they are reached: direct, relayed, silent.", "way")
	meshTraffic = metric.Desc("warren_mesh_bytes_total", "Traffic of the tunnels to other nodes since warren started.", "direction")
	meshRTT     = metric.Desc("warren_mesh_rtt_seconds", "Longest round trip to another node, when last measured.")

	taskCPU     = metric.Desc("warren_task_cpu_seconds_total", "Processor time of a task's current attempt.", "task", "service")
	taskMemory  = metric.Desc("warren_task_memory_bytes", "Memory of a task, without caches that the kernel would free at once.", "task", "service")
	taskLimit   = metric.Desc("warren_task_memory_limit_bytes", "Memory limit of a task; missing if it has none.", "task", "service")
	taskPids    = metric.Desc("warren_task_processes", "Processes and threads of a task.", "task", "service")
	taskNetwork = metric.Desc("warren_task_network_bytes_total", "Traffic of a task.", "task", "service", "direction")
	taskIO      = metric.Desc("warren_task_disk_io_bytes_total", "Bytes that a task has read from and written to disks.", "task", "service", "direction")
)

// Machine collects what the node and its tasks use. It reads the kernel's counters for each scrape, and nothing in between.
type Machine struct {
	Meter              host.Meter
	Leading            func() bool
	Node, Dir, Version string
}

// Describe implements prometheus.Collector.
func (m *Machine) Describe(out chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{infoDesc, leaderDesc, writtenDesc, nodeCores, nodeCPU, nodeMemory, nodeMemoryUsed, nodeDisk, nodeDiskFree,
		nodeNetwork, nodeIO, meshPeers, meshTraffic, meshRTT, taskCPU, taskMemory, taskLimit, taskPids, taskNetwork, taskIO} {
		out <- d
	}
}

// Collect implements prometheus.Collector.
func (m *Machine) Collect(out chan<- prometheus.Metric) {
	m.collectProcess(out)
	ctx, cancel := context.WithTimeout(context.Background(), metric.Timeout)
	defer cancel()
	u, err := m.Meter.Usage(ctx)
	if err != nil {
		return // containers are not up yet: /readyz says why
	}
	out <- metric.Gauge(nodeCores, float64(u.Cores))
	out <- metric.Total(nodeCPU, u.Total.CPU.Seconds())
	out <- metric.Gauge(nodeMemory, float64(u.Total.MemoryLimit))
	out <- metric.Gauge(nodeMemoryUsed, float64(u.Total.Memory))
	collectTraffic(out, nodeNetwork, nodeIO, u.Total)
	collectMesh(out, u)
	for _, t := range u.Tasks {
		if t.Service != "" { // soon known of a task that was taken over
			collectTask(out, t)
		}
	}
}

func (m *Machine) collectProcess(out chan<- prometheus.Metric) {
	out <- metric.Gauge(infoDesc, 1, m.Node, m.Version)
	out <- metric.Gauge(leaderDesc, oneIf(m.Leading()))
	if n, ok := writtenBytes(); ok {
		out <- metric.Total(writtenDesc, n)
	}
	var disk unix.Statfs_t
	if err := unix.Statfs(m.Dir, &disk); err == nil {
		out <- metric.Gauge(nodeDisk, float64(disk.Blocks)*float64(disk.Bsize))
		out <- metric.Gauge(nodeDiskFree, float64(disk.Bavail)*float64(disk.Bsize))
	}
}

func collectMesh(out chan<- prometheus.Metric, u host.Usage) {
	ways, farthest := map[string]int{"direct": 0, "relayed": 0, "silent": 0}, time.Duration(0)
	for _, p := range u.Peers {
		switch {
		case p.Silent:
			ways["silent"]++
		case p.Relayed:
			ways["relayed"]++
		default:
			ways["direct"]++
		}
		farthest = max(farthest, p.RTT)
	}
	for way, n := range ways {
		out <- metric.Gauge(meshPeers, float64(n), way)
	}
	out <- metric.Total(meshTraffic, float64(u.MeshReceived), "received")
	out <- metric.Total(meshTraffic, float64(u.MeshSent), "sent")
	out <- metric.Gauge(meshRTT, farthest.Seconds())
}

func collectTask(out chan<- prometheus.Metric, t host.TaskUsage) {
	out <- metric.Total(taskCPU, t.CPU.Seconds(), t.Name, t.Service)
	out <- metric.Gauge(taskMemory, float64(t.Memory), t.Name, t.Service)
	if t.MemoryLimit > 0 {
		out <- metric.Gauge(taskLimit, float64(t.MemoryLimit), t.Name, t.Service)
	}
	out <- metric.Gauge(taskPids, float64(t.Pids), t.Name, t.Service)
	collectTraffic(out, taskNetwork, taskIO, t.Counters, t.Name, t.Service)
}

func collectTraffic(out chan<- prometheus.Metric, network, io *prometheus.Desc, c host.Counters, labels ...string) {
	with := func(direction string) []string { return append(append([]string(nil), labels...), direction) }
	out <- metric.Total(network, float64(c.Received), with("received")...)
	out <- metric.Total(network, float64(c.Sent), with("sent")...)
	out <- metric.Total(io, float64(c.Read), with("read")...)
	out <- metric.Total(io, float64(c.Wrote), with("written")...)
}

// writtenBytes returns how much this process has written to disks.
func writtenBytes() (float64, bool) {
	data, err := os.ReadFile("/proc/self/io")
	if err != nil {
		return 0, false
	}
	for line := range bytes.Lines(data) {
		if rest, ok := bytes.CutPrefix(line, []byte("write_bytes: ")); ok {
			n, err := strconv.ParseFloat(string(bytes.TrimSpace(rest)), 64)
			return n, err == nil
		}
	}
	return 0, false
}
