package dockerapi

import (
	"io"
	"net/http"
	"runtime"
	"time"

	"github.com/moby/moby/api/types/swarm"
	"github.com/moby/moby/api/types/system"
)

func ping(w *response, _ *http.Request) error {
	_, err := io.WriteString(w, "OK")
	return err
}

func (a *API) version(w *response, r *http.Request) error {
	node, err := a.cluster.Info(r.Context())
	if err != nil {
		return err
	}
	return writeJSON(w, system.VersionResponse{
		Platform: system.PlatformInfo{Name: "Warren"}, Version: node.Version, APIVersion: maxVersion, MinAPIVersion: minVersion,
		Os: "linux", Arch: runtime.GOARCH, GoVersion: runtime.Version(),
	})
}

// info describes the cluster as one machine, which is the same whichever manager answers.
func (a *API) info(w *response, r *http.Request) error {
	node, err := a.cluster.Info(r.Context())
	if err != nil {
		return err
	}
	all, err := a.readAll(r.Context())
	if err != nil {
		return err
	}
	info := system.Info{
		ID: node.ClusterID, Name: "warren", ServerVersion: node.Version, OperatingSystem: "Warren", OSType: "linux",
		Architecture: runtime.GOARCH, SystemTime: time.Now().Format(time.RFC3339Nano), LoggingDriver: logDriver,
		MemoryLimit: true, SwapLimit: true, CPUCfsPeriod: true, CPUCfsQuota: true, CPUShares: true, CPUSet: true,
		PidsLimit: true, IPv4Forwarding: true, Swarm: swarm.Info{LocalNodeState: swarm.LocalNodeStateInactive},
		Containers: len(all.tasks),
	}
	for _, t := range all.tasks {
		if t.isUp() {
			info.ContainersRunning++
		}
	}
	info.ContainersStopped = info.Containers - info.ContainersRunning
	for _, n := range all.nodes {
		info.NCPU += n.cores
		info.MemTotal += n.memory
	}
	return writeJSON(w, info)
}
