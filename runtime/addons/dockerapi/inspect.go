package dockerapi

import (
	"cmp"
	"maps"
	"net/http"
	"net/netip"
	"slices"
	"strconv"
	"time"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/network"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
)

// logDriver is one of Docker's whose logs can be read. Some clients ask for no others.
const logDriver = "local"

var restartPolicies = map[v1.RestartPolicy]container.RestartPolicyMode{
	v1.RestartAlways: container.RestartPolicyAlways, v1.RestartOnFailure: container.RestartPolicyOnFailure,
	v1.RestartNever: container.RestartPolicyDisabled,
}

func (a *API) inspect(w *response, req *http.Request) error {
	r, err := a.find(req.Context(), req.PathValue("ref"))
	if err != nil {
		return err
	}
	spec, ports := &r.object.Spec, r.ports()
	out := container.InspectResponse{
		ID: r.id, Name: "/" + r.containerName, Created: timeText(r.created), Args: []string{}, Image: r.imageID(),
		State: r.fullState(), RestartCount: v1.UnrequestedRestarts(r.object), Platform: "linux", Mounts: r.mounts(),
		Config: r.config(ports, a.cluster.MaySeeVariables(req.Context())), HostConfig: r.hostConfig(ports),
		NetworkSettings: &container.NetworkSettings{Ports: r.openPorts(), Networks: r.endpoints()},
	}
	if words := slices.Concat(spec.Command, spec.Args); len(words) > 0 {
		out.Path, out.Args = words[0], words[1:]
	}
	return writeJSON(w, out)
}

func timeText(t time.Time) string { return t.UTC().Format(time.RFC3339Nano) }

func (r replica) imageID() string {
	return cmp.Or(r.object.Status.ImageDigest, r.object.Spec.ImageDigest)
}

func (r replica) fullState() *container.State {
	st := &r.object.Status
	s := &container.State{Status: r.state, Running: r.isUp(), Restarting: r.state == container.StateRestarting,
		Pid: st.PID, StartedAt: timeText(r.started), FinishedAt: timeText(r.finished)}
	if st.PID == 0 {
		s.ExitCode, s.OOMKilled = r.exitCode, st.ExitReason == host.ReasonOOMKilled
	}
	if r.started.IsZero() {
		s.Error = st.Message
	}
	if health := r.health(); health != "" {
		s.Health = &container.Health{Status: health, Log: []*container.HealthcheckResult{}}
	}
	return s
}

// config lacks the command of a check, which may have a password.
func (r replica) config(ports network.PortMap, withValues bool) *container.Config {
	spec := &r.object.Spec
	c := &container.Config{
		Hostname: cmp.Or(spec.Hostname, r.name), Domainname: spec.Domainname, User: spec.User, WorkingDir: spec.WorkingDir,
		AttachStdout: true, AttachStderr: true, Tty: spec.TTY, OpenStdin: spec.Stdin, StopSignal: spec.StopSignal,
		Image: r.image, Entrypoint: spec.Command, Cmd: spec.Args, Labels: r.allLabels(), ExposedPorts: network.PortSet{},
	}
	for _, variable := range spec.Env {
		value := "(hidden)"
		if isWritten := variable.Secret == ""; isWritten && withValues {
			value = variable.Value
		}
		c.Env = append(c.Env, variable.Name+"="+value)
	}
	for port := range ports {
		c.ExposedPorts[port] = struct{}{}
	}
	return c
}

func (r replica) hostConfig(ports network.PortMap) *container.HostConfig {
	spec, bound := &r.object.Spec, maps.Clone(ports)
	maps.DeleteFunc(bound, func(_ network.Port, b []network.PortBinding) bool { return b == nil })
	c := &container.HostConfig{
		NetworkMode: container.NetworkMode(r.networkMode()), PortBindings: bound, LogConfig: container.LogConfig{Type: logDriver},
		RestartPolicy: container.RestartPolicy{Name: restartPolicies[spec.Restart.Policy], MaximumRetryCount: spec.Restart.MaxAttempts},
		Privileged:    spec.Privileged, ReadonlyRootfs: spec.ReadOnlyRootFilesystem,
		CapAdd: spec.Capabilities.Add, CapDrop: spec.Capabilities.Drop,
	}
	if v1.RunsOnce(r.object) {
		c.RestartPolicy.Name = container.RestartPolicyDisabled
	}
	has := &spec.Resources
	c.Memory, c.MemoryReservation = int64(has.Limits.Memory), int64(has.Reservations.Memory)
	c.NanoCPUs, c.CPUShares, c.CpusetCpus = int64(has.Limits.CPU)*1e6, has.CPUShares, has.CPUSet
	return c
}

func (r replica) networkMode() string {
	if len(r.networks) == 0 {
		return "container:" + r.networkOwner
	}
	return r.networks[0]
}

// openPorts returns the ports of a container that has a process.
func (r replica) openPorts() network.PortMap {
	if !r.hasProcess() {
		return network.PortMap{}
	}
	return r.ports()
}

// ports returns the exposed ports, with where nodes publish them.
func (r replica) ports() network.PortMap {
	ports := network.PortMap{}
	for _, text := range slices.Concat(r.exposed, r.object.Status.ExposedPorts) {
		if port, err := network.ParsePort(text); err == nil {
			ports[port] = nil
		}
	}
	for _, p := range r.published {
		address, _ := netip.ParseAddr(cmp.Or(p.HostIP, "0.0.0.0")) // admission has checked it
		for i := range max(p.Count, 1) {
			port, _ := network.PortFrom(uint16(p.TargetPort+i), network.IPProtocol(protocolOf(p.Protocol)))
			bindings := ports[port]
			if p.HostPort != 0 {
				bindings = append(bindings, network.PortBinding{HostIP: address, HostPort: strconv.Itoa(p.HostPort + i)})
			}
			ports[port] = bindings
		}
	}
	return ports
}

// mounts leaves out Secrets, Configs and memory, which have no source on the node.
func (r replica) mounts() []container.MountPoint {
	all := []container.MountPoint{}
	for _, m := range r.object.Spec.Mounts {
		point := container.MountPoint{Type: mount.TypeBind, Source: m.HostPath, Destination: m.Target(), RW: !m.ReadOnly, Mode: "rw"}
		if m.ReadOnly {
			point.Mode = "ro"
		}
		if m.Volume != "" {
			point.Type, point.Name, point.Driver = mount.TypeVolume, m.Volume, "local"
		}
		if m.Volume != "" || m.HostPath != "" {
			all = append(all, point)
		}
	}
	return all
}
