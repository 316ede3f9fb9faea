// Package runtimespec writes the OCI runtime specification of a task: containerd's defaults, which are Docker's, and what the task says.
package runtimespec

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/containerd/containerd/v2/core/containers"
	"github.com/containerd/containerd/v2/pkg/namespaces"
	"github.com/containerd/containerd/v2/pkg/oci"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"
	"github.com/opencontainers/runtime-spec/specs-go"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/images/ociarchive"
	"warren.io/warren/runtime/host/machine/cgroups"
)

// errInvalid marks a task that cannot run as it is written, on any node.
var errInvalid = ociarchive.ErrInvalid

// Input is everything that a specification depends on.
type Input struct {
	Task       host.Task
	Image      ocispec.ImageConfig
	User       specs.User
	Attachment host.Attachment
	Node       string
	Cgroup     string
	Files      string // directory with the task's hosts and hostname
	Secrets    string // directory with the content of its Secrets and Configs
	Uploads    string // directory with the archives that are too large for that
	SecretEnv  bool   // Secrets has a file with environment variables
	SecretArgs bool   // and one with the last arguments
	Init       string // program
	Mounts     []specs.Mount
	Support    cgroups.Support
	AppArmor   string // profile; "" for none
	Limits     ProcessLimits
}

// Build writes a specification.
func Build(in Input) (*specs.Spec, error) {
	args, err := arguments(in.Task.Template, in.Image)
	if err != nil {
		return nil, err
	}
	cwd, err := workingDir(in.Task.Template, in.Image)
	if err != nil {
		return nil, err
	}
	ctx := namespaces.WithNamespace(context.Background(), "warren")
	s, err := oci.GenerateSpec(ctx, nil, &containers.Container{ID: in.Task.Name})
	if err != nil {
		return nil, fmt.Errorf("create default specification: %w", err)
	}
	s.Process.Args = append(initArgs(in), args...)
	s.Process.Cwd = cwd
	s.Process.Env = environment(in)
	s.Process.User = in.User
	s.Process.ApparmorProfile = in.AppArmor
	s.Process.NoNewPrivileges = !in.Task.Template.AllowPrivilegeEscalation
	s.Process.OOMScoreAdj = new(oomScore(&in.Task.Template))
	s.Process.Rlimits = rlimits(in)
	s.Root.Readonly = in.Task.Template.ReadOnlyRootFilesystem
	s.Hostname = Hostname(in.Task)
	// These labels would choose the task's shim, which is up to the node.
	s.Annotations = maps.Clone(in.Task.Labels)
	delete(s.Annotations, "io.containerd.runc.v2.group")
	delete(s.Annotations, "io.kubernetes.cri.sandbox-id")
	if s.Mounts, err = mounts(s.Mounts, in); err != nil {
		return nil, err
	}
	s.Linux.CgroupsPath = in.Cgroup
	s.Linux.Namespaces = []specs.LinuxNamespace{
		{Type: specs.PIDNamespace}, {Type: specs.IPCNamespace}, {Type: specs.UTSNamespace}, {Type: specs.MountNamespace},
		{Type: specs.CgroupNamespace}, {Type: specs.NetworkNamespace, Path: in.Attachment.NetNS},
	}
	// In its own network namespace a process may use low ports and ping without being root.
	s.Linux.Sysctl = map[string]string{"net.ipv4.ip_unprivileged_port_start": "0", "net.ipv4.ping_group_range": "0 2147483647"}
	if in.Task.NetworkOf != "" { // its owner may have chosen other values
		clear(s.Linux.Sysctl)
	}
	resources(s.Linux.Resources, in.Task.Template.Resources, in.Support)
	return s, security(ctx, s, in)
}

// arguments returns what a task runs. A command replaces the image's entry point and drops its arguments; args replace only those.
func arguments(t v1.TaskTemplate, image ocispec.ImageConfig) ([]string, error) {
	command, args := t.Command, t.Args
	if host.AwaitsAttach(&t) {
		command = command[1:]
	}
	if len(command) == 0 {
		command = image.Entrypoint
		if len(args) == 0 {
			args = image.Cmd
		}
	}
	all := slices.Concat(command, args)
	if len(all) == 0 {
		return nil, fmt.Errorf("%w: neither the task nor its image specifies a command; set command", errInvalid)
	}
	return all, nil
}

func workingDir(t v1.TaskTemplate, image ocispec.ImageConfig) (string, error) {
	dir := cmp.Or(t.WorkingDir, image.WorkingDir, "/")
	if !path.IsAbs(dir) {
		return "", fmt.Errorf("%w: workingDir %q is not absolute", errInvalid, dir)
	}
	return path.Clean(dir), nil
}

// environment returns the variables of the image, then ours, then those of the task. Later ones win.
func environment(in Input) []string {
	env := MergeEnv([]string{"PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"}, in.Image.Env...)
	env = MergeEnv(env, "HOSTNAME="+Hostname(in.Task), "WARREN_TASK="+cmp.Or(in.Task.Within, in.Task.Name),
		"WARREN_SERVICE="+in.Task.Service, "WARREN_NODE="+in.Node)
	for _, e := range in.Task.Template.Env {
		if e.Secret == "" {
			env = MergeEnv(env, e.Name+"="+e.Value)
		} else { // init adds it
			env = slices.DeleteFunc(env, func(x string) bool { return strings.HasPrefix(x, e.Name+"=") })
		}
	}
	return env
}

// MergeEnv adds variables, or replaces those of the same name.
func MergeEnv(env []string, add ...string) []string {
	for _, a := range add {
		name, _, _ := strings.Cut(a, "=")
		i := slices.IndexFunc(env, func(e string) bool { return strings.HasPrefix(e, name+"=") })
		if i < 0 {
			env = append(env, a)
		} else {
			env[i] = a
		}
	}
	return env
}

// Hostname returns the host name of a task.
func Hostname(t host.Task) string { return cmp.Or(t.Template.HostnameOf(t.Slot), t.Within, t.Name) }
