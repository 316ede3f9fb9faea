package taskexec

import (
	"strings"
	"testing"

	"github.com/opencontainers/runtime-spec/specs-go"

	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/containers/runtimespec"
)

func TestCommandsGetVariablesFromSecrets(t *testing.T) {
	own := &specs.Process{Args: []string{runtimespec.InitPath, "-x", "-e", "env", "--", "db"}}
	for name, c := range map[string]struct {
		uid     uint32
		env     []string
		want    string
		useInit bool
	}{
		"the task's user":  {useInit: true},
		"another variable": {env: []string{"C=3"}, want: "C=3", useInit: true},
		"another user":     {uid: 70, want: "A=1 B=2"},
		"an override":      {env: []string{"A=3"}, want: "A=3 B=2"},
	} {
		command := host.Command{Args: []string{"psql"}, Env: c.env}
		p := execSpec(own, command)
		p.User.UID = c.uid
		err := passSecretEnv(p, own, command, func() ([]string, error) { return []string{"A=1", "B=2"}, nil })
		if got := strings.Join(p.Env, " "); err != nil || got != c.want || runtimespec.RunsInit(p.Args) != c.useInit {
			t.Errorf("%s: %q with %q, want %q: %v", name, p.Args, got, c.want, err)
		}
	}
}
