//go:build e2e

package cluster

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"warren.io/warren/e2e/harness"
)

func TestTechnician(t *testing.T) {
	t.Parallel()
	m := harness.New(t).Add("m")
	m.StartManager()
	m.ImportImage(m)
	const service = `{apiVersion: warren.io/v1, kind: Service, metadata: {name: %s},
  spec: {image: "warren.io/hello:1", env: {PASSWORD: s3cr3t}}}`
	m.Apply(fmt.Sprintf(service, "till"), "--set", "shop", "--wait")
	m.Apply(fmt.Sprintf(service, "db"), "--set", "office", "--wait")
	config := filepath.Join(t.TempDir(), "config.yaml")
	tom := func(allowed bool, command, want string) {
		t.Helper()
		r := m.Try(append([]string{"--config", config, "--context", "shop"}, strings.Fields(command)...)...)
		if r.OK() != allowed || !strings.Contains(r.Text(), want) || strings.Contains(r.Text(), "s3cr3t") {
			t.Errorf("%s: %v, want allowed = %v and %q:\n%s%s", command, r.Err, allowed, want, r.Out, r.Stderr)
		}
	}
	m.Ctl("token", "create", "--role", "technician")
	login := "login " + m.APIAddress() + " --token "
	tom(true, login+m.Ctl("token", "create", "--role", "technician", "--project", "shop", "--user", "tom"), "technician")
	m.Ctl("user", "set-role", "tom", "technician") // keeps the limit
	unused := m.Ctl("token", "create", "--role", "admin", "--user", "tom")
	m.Ctl("user", "set-role", "tom", "operator")
	if out := m.Ctl("user", "set-role", "tom", "technician"); !strings.Contains(out, "technician of the project shop") {
		t.Errorf("the way back from operator prints %q", out)
	}
	tom(false, login+unused, "revoked")

	tom(true, "restart service/till --wait", "restarting")
	tom(true, "get tasks", "till-1-2")
	if text := m.Ctl("get", "task/till-1-2", "-o", "yaml"); !strings.Contains(text, "s3cr3t") {
		t.Errorf("the restart has changed the environment:\n%s", text)
	}
	tom(true, "get all -o yaml", "(hidden)")
	tom(true, "describe service/db", "db")
	tom(true, "why service/till", "till")
	tom(true, "cluster status", "")
	tom(true, "logs service/till", "listening")
	tom(true, "logs service/till --all", "till-1-1")
	for _, command := range []string{"restart service/db", "logs service/db", "logs service/db --all", "logs db-1-1"} {
		tom(false, command, "limited to the project shop")
	}
	for _, command := range []string{"scale service/till --replicas 0", "label service/till a=b", "delete service/till",
		"delete task/till-1-2", "exec till-1-2 -- /hello", "get secrets", "rollout undo service/till", "service rollback till"} {
		tom(false, command, "requires the role operator")
	}
}
