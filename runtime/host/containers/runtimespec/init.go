package runtimespec

import (
	"path/filepath"
	"slices"
	"strings"

	"github.com/opencontainers/runtime-spec/specs-go"

	"warren.io/warren/runtime/host"
)

// InitPath is where a task has init, beside the files that it reads. /dev is in memory, so they leave nothing in the
// task's own layer.
const InitPath = "/dev/warren/init"

// initOutsideDev is for tasks that have the machine's /dev.
const initOutsideDev = "/.warren/init"

// InitPathOf returns where a container with these mounts has init.
func InitPathOf(mounts []specs.Mount) string {
	if bindsDev(mounts) {
		return initOutsideDev
	}
	return InitPath
}

// IsInit reports whether the file of a running program is init.
func IsInit(file string) bool {
	return strings.HasSuffix(file, InitPath) || strings.HasSuffix(file, initOutsideDev)
}

// RunsInit reports whether the arguments of a process begin with those of init.
func RunsInit(args []string) bool {
	end := slices.Index(args, "--")
	hasProgram := end > 0 && end < len(args)-1
	return hasProgram && (args[0] == InitPath || args[0] == initOutsideDev)
}

func beside(program, file string) string { return filepath.Join(filepath.Dir(program), file) }

// The files in Input.Secrets with environment variables and arguments that come from Secrets.
const (
	EnvFile  = "env"
	ArgsFile = "args"
)

// initArgs returns what comes before the task's own program: see init/init.c. Variables from Secrets take this way since containerd keeps the
// specification on disk.
func initArgs(in Input) []string {
	program := InitPathOf(in.Mounts)
	envPath, argsPath := beside(program, EnvFile), beside(program, ArgsFile)
	switch stay := in.Task.Template.Init; {
	case host.AwaitsAttach(&in.Task.Template) && in.SecretArgs:
		return []string{program, waitFlag, "-e", envPath, "-a", argsPath, "--"}
	case host.AwaitsAttach(&in.Task.Template) && in.SecretEnv:
		return []string{program, waitFlag, "-e", envPath, "--"}
	case host.AwaitsAttach(&in.Task.Template):
		return []string{program, waitFlag, "--"}
	case stay && in.SecretArgs:
		return []string{program, "-e", envPath, "-a", argsPath, "--"}
	case in.SecretArgs:
		return []string{program, "-x", "-e", envPath, "-a", argsPath, "--"}
	case stay && in.SecretEnv:
		return []string{program, "-e", envPath, "--"}
	case stay:
		return []string{program, "--"}
	case in.SecretEnv:
		return execEnvArgs(program)
	}
	return nil
}

// waitFlag makes init wait for a client instead of starting the program.
const waitFlag = "-w"

// AwaitedArgs returns the command that starts the program of a task that waits for a client, or nil if the task does not. first is its
// first process.
func AwaitedArgs(first []string) []string {
	if !RunsInit(first) || first[1] != waitFlag {
		return nil
	}
	return append([]string{first[0], "-x"}, first[2:]...)
}

// WithReaper changes the result of AwaitedArgs for a container among the processes of another one, so that the first
// of those inherits no orphans: PostgreSQL takes the violent end of any child for a crash.
func WithReaper(s *specs.Spec, awaited []string) (args []string, reaps bool) {
	isJoined := func(n specs.LinuxNamespace) bool { return n.Type == specs.PIDNamespace && n.Path != "" }
	if !slices.ContainsFunc(s.Linux.Namespaces, isJoined) {
		return awaited, false
	}
	return append([]string{awaited[0], "-r"}, awaited[2:]...), true
}

func execEnvArgs(program string) []string {
	return []string{program, "-x", "-e", beside(program, EnvFile), "--"}
}

func initMounts(in Input) (all []specs.Mount) {
	program := InitPathOf(in.Mounts)
	if initArgs(in) != nil || in.Task.Template.HasExecChecks() {
		m := Bind(in.Init, program, "ro")
		m.Options = append(m.Options, "exec") // its copy is in /run, which is often noexec
		all = append(all, m)
	}
	if in.SecretEnv {
		all = append(all, Bind(filepath.Join(in.Secrets, EnvFile), beside(program, EnvFile), "ro"))
	}
	if in.SecretArgs {
		all = append(all, Bind(filepath.Join(in.Secrets, ArgsFile), beside(program, ArgsFile), "ro"))
	}
	return all
}

// UserArgs returns the arguments of a process without those of init.
func UserArgs(args []string) []string {
	if RunsInit(args) {
		return args[slices.Index(args, "--")+1:]
	}
	return args
}

// WithSecretEnv returns a command that has the variables from Secrets that the task's first process has.
func WithSecretEnv(first, command []string) []string {
	if RunsInit(first) && slices.Contains(first[:slices.Index(first, "--")], "-e") {
		return slices.Concat(execEnvArgs(first[0]), command)
	}
	return command
}
