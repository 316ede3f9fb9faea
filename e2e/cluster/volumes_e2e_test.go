//go:build e2e

package cluster

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
)

const rows = `apiVersion: warren.io/v1
kind: Volume
metadata: {name: db}
---
apiVersion: warren.io/v1
kind: Service
metadata: {name: db}
spec:
  image: warren.io/hello:1
  args: [-rows, /data/rows]
  mounts: [{path: /data, volume: db}]
  restart: {delay: 100ms}
  update: {minHealthyTime: 1s}
`

// requestRows asks the task db on a machine for its rows, or to add one. It returns "" if nobody answers.
func requestRows(m *harness.Node, method, address string) string {
	body, patience := []byte(nil), 5*time.Second
	if method != http.MethodGet { // which cannot be repeated
		patience = harness.Timeout
	}
	_ = m.Do(func() error {
		c, err := net.DialTimeout("tcp", net.JoinHostPort(address, "8080"), patience)
		if err != nil {
			return err
		}
		defer c.Close()
		web := &http.Client{Timeout: patience, Transport: &http.Transport{DisableKeepAlives: true, DialContext: func(context.Context, string, string) (net.Conn, error) { return c, nil }}}
		r, err := http.NewRequest(method, "http://db/rows", nil)
		if err != nil {
			return err
		}
		answer, err := web.Do(r)
		if err != nil {
			return err
		}
		defer answer.Body.Close()
		body, err = io.ReadAll(answer.Body)
		return err
	})
	return strings.TrimSpace(string(body))
}

// needs are a secret and a config for the database.
const needs = `---
apiVersion: warren.io/v1
kind: Secret
metadata: {name: login}
spec: {stringData: {password: tea}}
---
apiVersion: warren.io/v1
kind: Config
metadata: {name: site}
spec: {data: {city: Bergen}}
`

// TestDataStays cuts a worker off and takes its power: it starts its database again with data, secret and config. While it is down nothing
// starts elsewhere, and everybody is told why.
func TestDataStays(t *testing.T) {
	t.Parallel()
	c := harness.New(t)
	m, a := c.Add("m"), c.Add("a")
	m.StartCluster(a)
	m.ImportImage(m)
	a.ImportImage(m)
	m.Apply(strings.NewReplacer("metadata: {name: db}\n---", "metadata: {name: db}\nspec: {node: a}\n---",
		"volume: db}]", "volume: db}, {secret: login}, {path: /etc/site, config: site}]").Replace(rows) + needs)
	has := func(what, want string) {
		t.Helper()
		c.Await("the database runs on a, "+what, func() bool {
			x := onlyTask(a)
			return x.Status.Ready && requestRows(a, http.MethodGet, x.Status.Address) == want
		})
		for path, want := range map[string]string{"/run/secrets/login/password": "tea", "/etc/site/city": "Bergen"} {
			if got, err := os.ReadFile(fmt.Sprintf("/proc/%d/root%s", onlyTask(a).Status.PID, path)); string(got) != want {
				t.Errorf("%s, %s says %q, %v", what, path, got, err)
			}
		}
	}
	has("empty", "0")
	if got := requestRows(a, http.MethodPost, onlyTask(a).Status.Address); got != "1" {
		t.Errorf("the first row is %q", got)
	}
	c.Await("the manager knows that there is data", func() bool {
		all := harness.Items[v1.Volume](m, "volumes")
		return len(all) == 1 && all[0].Status.Node == "a" && all[0].Status.Made
	})
	c.Await("the worker has that on its disk", func() bool { return strings.Contains(string(cacheFile(a)), `"made":true`) })

	m.KillWarren()
	a.CutPower()
	a.Start("run")
	has("after a power cut and without a manager", "1")

	m.Start("run")
	m.AwaitNodes(v1.NodeReady, "m", "a")
	if err := a.Kill(); err != nil {
		t.Fatal(err)
	}
	m.AwaitNodes(v1.NodeDown, "a")
	if r := m.Try("node", "rm", "a"); r.OK() || !strings.Contains(r.Stderr, "has the only copy of volumes, which would be lost: db") {
		t.Errorf("the node can be removed: %v", r)
	}
	m.Ctl("restart", "service/db")
	m.AwaitOutput("volume db is on node a, which is down", "why", "service/db")
	a.CutPower()
	a.Start("run")
	m.AwaitNodes(v1.NodeReady, "a")
	has("when its node is back", "1")

	if err := a.Kill(); err != nil {
		t.Fatal(err)
	}
	m.AwaitNodes(v1.NodeDown, "a")
	m.Ctl("node", "rm", "a", "--yes-lose-volumes")
	m.AwaitOutput("volume db is on node a, which is gone", "why", "service/db")
	m.Ctl("delete", "service/db", "volume/db", "--wait")
	m.Apply(rows)
	c.Await("a new database runs", func() bool {
		x := onlyTask(m)
		return x.Status.Ready && requestRows(m, http.MethodGet, x.Status.Address) == "0"
	})
}
