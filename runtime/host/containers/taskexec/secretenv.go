package taskexec

import (
	"slices"
	"strings"

	"github.com/opencontainers/runtime-spec/specs-go"

	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/containers/runtimespec"
)

// passSecretEnv gives a command the variables from Secrets directly where init cannot: their file is only for the task's own
// user, and init would add them to those that the command overrides. Otherwise they stay out of the process, since runc gets
// that in a temporary file.
func passSecretEnv(p, own *specs.Process, c host.Command, read func() ([]string, error)) error {
	mayRead := p.User.UID == own.User.UID ||
		p.User.UID == 0 && p.Capabilities != nil && slices.Contains(p.Capabilities.Bounding, "CAP_DAC_OVERRIDE")
	if hasSecrets := len(p.Args) > len(c.Args); !hasSecrets || mayRead && len(c.Env) == 0 {
		return nil
	}
	variables, err := read()
	if err != nil {
		return err
	}
	isOverridden := func(variable string) bool {
		name, _, _ := strings.Cut(variable, "=")
		return slices.ContainsFunc(c.Env, func(v string) bool { return strings.HasPrefix(v, name+"=") })
	}
	if !mayRead || slices.ContainsFunc(variables, isOverridden) {
		p.Args, p.Env = c.Args, runtimespec.MergeEnv(p.Env, slices.DeleteFunc(variables, isOverridden)...)
	}
	return nil
}
