package v1

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"iter"
	"strings"

	"warren.io/warren/apis/meta"
)

// Container is an init container or a sidecar of a task. It runs on the same node and in the same network namespace, so the containers of a
// task reach each other at localhost. To see its logs, run warrenctl logs TASK -c NAME.
type Container struct {
	// Name identifies the container within the task.
	Name string `json:"name" project:"confined"`
	// Image is an image reference, written like the service's. Default: the image of the service.
	Image string `json:"image,omitempty"`
	// Command replaces the entrypoint of the image.
	Command []string `json:"command,omitempty" project:"confined"`
	// Args replaces the command (CMD) of the image.
	Args []string `json:"args,omitempty" project:"confined"`
	// Env sets environment variables, like the same field of the service. It is not inherited from the service.
	Env Env `json:"env,omitempty" project:"confined"`
	// WorkingDir is the working directory. It is not inherited from the service.
	WorkingDir string `json:"workingDir,omitempty" project:"confined"`
	// User is the user of the process, written like the service's. It is not inherited from the service.
	User string `json:"user,omitempty" project:"confined"`
	// EnvFrom takes variables from Secrets, Configs and the task, like the same field of the service. It is not inherited from the service.
	EnvFrom []EnvSource `json:"envFrom,omitempty" project:"confined"`
	// ExpandEnv expands $(NAME), like the same field of the service. It is not inherited from the service.
	ExpandEnv bool `json:"expandEnv,omitempty" project:"confined"`
	// RunAsGroup is the numeric primary group. It is not inherited from the service.
	RunAsGroup *int64 `json:"runAsGroup,omitempty" project:"confined"`
	// RunAsNonRoot refuses to run the container as root. It is not inherited from the service.
	RunAsNonRoot bool `json:"runAsNonRoot,omitempty" project:"confined"`
	// Limits are the most that the container may use of each resource. It has no reservations of its own: include its needs in those of the
	// service.
	Limits Limits `json:"limits,omitzero" project:"confined"`
	// Mounts are the mounts of this container. Containers share files by mounting the same volume or emptyDir.
	Mounts []Mount `json:"mounts,omitempty" project:"confined"`
	// ReadOnlyRootFilesystem makes the root file system read-only, so the container can only write to mounts.
	ReadOnlyRootFilesystem bool `json:"readOnlyRootFilesystem,omitempty" project:"confined"`
	// Capabilities are the Linux capabilities of the container. Default: the usual set, minus those that the service drops.
	Capabilities Capabilities `json:"capabilities,omitzero" project:"confined"`
	// Devices requests devices for the container. The devices of an init container are released when it exits.
	Devices []DeviceRequest `json:"devices,omitempty" project:"confined"`
	// TTY allocates a terminal.
	TTY bool `json:"tty,omitempty" project:"confined"`
}

// PreStop runs before a task gets its stop signal.
type PreStop struct {
	// Exec runs a command in the task. The time that it takes counts towards stopGracePeriod.
	Exec *ExecCheck `json:"exec" project:"confined"`
}

// MaxContainers limits the number of init containers and of sidecars.
const MaxContainers = 10

// maxContainerID is the longest ID that containerd accepts.
const maxContainerID = 76

var containerName = meta.Pattern(`^[a-z0-9]([-a-z0-9]{0,38}[a-z0-9])?$`)

// ContainerName returns the name of a container on its node. The name of a task's main container, "", is that of the task.
func ContainerName(task, container string) string {
	if container == "" {
		return task
	}
	name := task + "_" + container
	if len(name) > maxContainerID {
		sum := sha256.Sum256([]byte(name))
		name = strings.TrimRight(name[:maxContainerID-9], "-._") + "-" + hex.EncodeToString(sum[:4])
	}
	return name
}

// TaskOf returns the task that a container belongs to. Only the names of additional containers contain a "_".
func TaskOf(container string) string {
	task, _, _ := strings.Cut(container, "_")
	return task
}

// ContainerTemplate returns the template of an additional container, as if it were a task.
func (t *TaskTemplate) ContainerTemplate(c *Container) TaskTemplate {
	out := TaskTemplate{Image: cmp.Or(c.Image, t.Image), ImageCredentials: t.ImageCredentials, Command: c.Command, Args: c.Args, Env: c.Env,
		WorkingDir: c.WorkingDir, User: c.User, Hostname: t.Hostname, Resources: Resources{Limits: c.Limits}, Mounts: c.Mounts,
		ReadOnlyRootFilesystem: c.ReadOnlyRootFilesystem, StopGracePeriod: t.StopGracePeriod, Restart: t.Restart, Labels: t.Labels, HostNetwork: t.HostNetwork,
		Capabilities: c.Capabilities, Devices: c.Devices, TTY: c.TTY}
	if len(c.Capabilities.Add)+len(c.Capabilities.Drop) == 0 {
		out.Capabilities.Drop = t.Capabilities.Drop
	}
	out.EnvFrom, out.ExpandEnv, out.RunAsGroup, out.RunAsNonRoot = c.EnvFrom, c.ExpandEnv, c.RunAsGroup, c.RunAsNonRoot
	out.FSGroup, out.HostnameOrdinal, out.Domainname = t.FSGroup, t.HostnameOrdinal, t.Domainname
	out.SupplementalGroups = numericGroups(t.SupplementalGroups)
	out.Resources.CPUSet, out.HostIPC, out.HostPID = t.Resources.CPUSet, t.HostIPC, t.HostPID
	out.Resources.CPUShares = t.Resources.CPUShares
	out.Logging = t.Logging
	out.EnvTemplates = t.EnvTemplates
	if out.Image == t.Image {
		out.Platform = t.Platform
	}
	out.copyNetwork(t)
	out.Default()
	return out
}

// containers returns the init containers and the sidecars.
func (t *TaskTemplate) containers() iter.Seq[*Container] {
	return func(yield func(*Container) bool) {
		for _, list := range [][]Container{t.InitContainers, t.Sidecars} {
			for i := range list {
				if !yield(&list[i]) {
					return
				}
			}
		}
	}
}

// ContainerNames returns the names of the init containers and the sidecars.
func (t *TaskTemplate) ContainerNames() (names []string) {
	for c := range t.containers() {
		names = append(names, c.Name)
	}
	return names
}

// AllMounts returns the mounts of all containers.
func (t *TaskTemplate) AllMounts() iter.Seq[*Mount] {
	return func(yield func(*Mount) bool) {
		for i := range t.Mounts {
			if !yield(&t.Mounts[i]) {
				return
			}
		}
		for c := range t.containers() {
			for i := range c.Mounts {
				if !yield(&c.Mounts[i]) {
					return
				}
			}
		}
	}
}

// AllEnv returns the environment variables of all containers.
func (t *TaskTemplate) AllEnv() iter.Seq[EnvVar] {
	return func(yield func(EnvVar) bool) {
		for _, v := range t.Env {
			if !yield(v) {
				return
			}
		}
		for c := range t.containers() {
			for _, v := range c.Env {
				if !yield(v) {
					return
				}
			}
		}
	}
}

// AllImages returns the images that a node needs for a task. That of the main container is the first.
func (t *TaskTemplate) AllImages() []string {
	return append(t.ContainerImages(), t.ArchiveImages()...)
}

// ContainerImages returns the images of all containers.
func (t *TaskTemplate) ContainerImages() []string {
	all := []string{t.Image}
	for c := range t.containers() {
		if c.Image != "" {
			all = append(all, c.Image)
		}
	}
	return all
}

func (t *TaskTemplate) checkContainers(p *meta.Problems, at string) {
	seen := map[string]string{}
	for _, x := range []struct {
		field string
		list  []Container
	}{{"initContainers", t.InitContainers}, {"sidecars", t.Sidecars}} {
		if len(x.list) > MaxContainers {
			p.Add(at+"."+x.field, "has %d entries; at most %d are allowed", len(x.list), MaxContainers)
		}
		for i := range x.list {
			c, here := &x.list[i], fmt.Sprintf("%s.%s[%d]", at, x.field, i)
			switch {
			case !containerName().MatchString(c.Name) || strings.Contains(c.Name, "--"): // as containerd requires
				p.Add(here+".name", "%q is not a valid name; use up to 40 lower-case letters, digits and '-'", c.Name)
			case seen[c.Name] != "":
				p.Add(here+".name", "%s is taken by %s; choose another name", c.Name, seen[c.Name])
			}
			seen[c.Name] = here
			if c.Image == "" && len(c.Command)+len(c.Args) == 0 {
				p.Add(here, "needs an image or a command: otherwise it would duplicate the main container")
				continue
			}
			refuseWritable(p, here, c.Mounts)
			own := t.ContainerTemplate(c)
			if c.Image == "" || t.Image == "" {
				own.Image = "x" // problems of the main container are reported there
			}
			own.copyNetwork(&TaskTemplate{})
			own.ImageCredentials, own.Hostname, own.Labels, own.StopGracePeriod, own.Restart = "", "", nil, nil, Restart{Policy: RestartAlways}
			own.FSGroup, own.HostnameOrdinal, own.Domainname, own.Resources.CPUSet = nil, false, "", ""
			own.Resources.CPUShares, own.Platform = 0, ""
			var wrong meta.Problems
			own.Validate(&wrong, here)
			for _, w := range wrong.List { // the limits of a container are not below resources
				p.Add(strings.Replace(w.Path, here+".resources.limits", here+".limits", 1), "%s", w.Reason)
			}
		}
	}
	if t.PreStop == nil {
		return
	}
	if t.PreStop.Exec == nil {
		p.Add(at+".preStop", "needs exec: {command: [...]}")
		return
	}
	t.PreStop.Exec.validate(p, at+".preStop.exec.command")
}
