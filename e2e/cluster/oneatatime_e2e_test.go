//go:build e2e

package cluster

import (
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"testing"

	"warren.io/warren/e2e/harness"
)

// Each poller has a PLC of its own, which logs its connections.
const (
	composePollers = `name: site
x-tool: &tool {image: "warren.io/hello:1", user: root, restart: always, volumes: ["%s:/t:ro"], healthcheck: {disable: true}}
x-plc: &plc {<<: *tool, entrypoint: [/t/lifecycle, plc], deploy: {placement: {constraints: [node.name == m]}}}
services:
  plain-plc: *plc
  strict-plc: *plc
  plain: {<<: *tool, entrypoint: [/t/lifecycle, poller, "plain-plc:502"], depends_on: [plain-plc]}
  strict:
    <<: *tool
    entrypoint: [/t/lifecycle, poller, "strict-plc:502"]
    depends_on: [strict-plc]
    ports: ["8080"]
    deploy: {update_config: {order: stop-first}}
`
	controllerAsPoller = `{apiVersion: warren.io/v1, kind: Service, metadata: {name: bot-plc}, spec: {image: "warren.io/hello:1", user: root,
  command: [/t/lifecycle, plc], mounts: [{hostPath: %[1]q, path: /t, readOnly: true}], ports: [{port: 502}],
  placement: {constraints: [node.name == m]}}}
---
{apiVersion: warren.io/v1, kind: Service, metadata: {name: bot}, spec: {image: "warren.io/hello:1", user: root, apiSocket: true,
  command: [/t/lifecycle, poller, "bot-plc:502"], mounts: [{hostPath: %[1]q, path: /t, readOnly: true}], dependsOn: [{service: bot-plc}]}}`
)

func TestPollersNeverOverlap(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	build := exec.Command("go", "build", "-o", dir, "../node/testdata/lifecycle")
	build.Env = append(os.Environ(), "CGO_ENABLED=0")
	if text, err := build.CombinedOutput(); err != nil {
		t.Fatalf("build: %v\n%s", err, text)
	}
	c := harness.New(t)
	m, w := c.Add("m"), c.Add("w")
	m.StartCluster(w)
	bePatient(m)
	m.ImportImage(m)
	w.ImportImage(m)
	m.Ctl("cluster", "set", "allow-host-path="+dir, "api-read=bot:Service")

	// The pollers wait for their PLCs, which wait for m.
	m.Ctl("node", "cordon", "m")
	m.Apply(fmt.Sprintf(composePollers, dir))
	m.Apply(fmt.Sprintf(controllerAsPoller, dir))
	pollers := []string{"site-plain", "site-strict", "bot"}
	c.Await("the pollers are on w", func() bool {
		out := m.Try("get", "tasks", "--field-selector", "spec.node=w", "-o", "name").Out
		return len(regexp.MustCompile("task/").FindAllString(out, -1)) == len(pollers)
	})
	m.Ctl("node", "uncordon", "m")

	expectConnections := func(poller string, want ...string) {
		t.Helper()
		var got []string
		c.Await(poller+" connects", func() bool {
			out := m.Try("logs", "service/"+poller+"-plc").Out
			got = regexp.MustCompile("opened|closed").FindAllString(out, -1)
			return len(got) >= len(want)
		})
		if !slices.Equal(got, want) {
			t.Fatalf("the PLC of %s has seen %v, want %v", poller, got, want)
		}
	}
	for _, poller := range pollers {
		expectConnections(poller, "opened")
	}
	m.Ctl("node", "drain", "w")
	for _, poller := range pollers {
		expectConnections(poller, "opened", "closed", "opened")
	}
	m.Ctl("restart", "service/bot")
	expectConnections("bot", "opened", "closed", "opened", "closed", "opened")
}
