//go:build e2e

package cluster

import (
	"compress/gzip"
	"fmt"
	"io"
	"net"
	"net/http"
	"os/exec"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"

	"warren.io/warren/e2e/harness"
	"warren.io/warren/e2e/rsyslog"
)

const logToken = "open-sesame-4711"

const logTargets = `apiVersion: warren.io/v1
kind: Secret
metadata: {name: collector}
spec: {stringData: {token: ` + logToken + `}}
---
apiVersion: warren.io/v1
kind: LogTarget
metadata: {name: collector}
spec: {url: "http://%[1]s:4318", credentials: collector, site: shop, dailyBudget: 1Gi, include: [service/till]}
---
apiVersion: warren.io/v1
kind: LogTarget
metadata: {name: office}
spec: {url: "syslog+tcp://%[1]s", site: shop, dailyBudget: 2Mi}
`

const talkers = `apiVersion: warren.io/v1
kind: Service
metadata: {name: till}
spec:
  image: warren.io/hello:1
  args: [-lines, "-1", -rate, "5"]
  sidecars: [{name: scanner, args: [-lines, "-1", -rate, "1"]}]
---
apiVersion: warren.io/v1
kind: Job
metadata: {name: flood}
spec: {image: "warren.io/hello:1", args: [-lines, "5000", -width, "1000", -exit, "0"]}
`

// TestLogsLeaveTheSite ships from a worker to rsyslog and by OTLP, through an outage, a flood and a kill -9.
func TestLogsLeaveTheSite(t *testing.T) {
	t.Parallel()
	c := harness.New(t)
	m, a, office := c.Add("m"), c.Add("a"), c.Add("office")
	syslog := rsyslog.New(t, office.Host.Command, `module(load="imtcp") input(type="imtcp" port="514")`)
	exports := serveOTLP(t, office)
	m.StartCluster(a)
	m.ImportImage(m)
	m.Ctl("node", "cordon", "m")

	m.Apply(fmt.Sprintf(logTargets, office.Address.Addr()) + "---\n" + talkers)
	m.Ctl("wait", "job/flood", "--for", "condition=Complete")
	m.Ctl("delete", "job/flood")
	m.AwaitOutput(`node a: cannot send, so lines wait: .*connection refused`, "why", "logtarget/office")
	syslog.Start()
	m.AwaitOutput(`node a.* job/flood uses the most; .* dropped for the budget`, "describe", "logtarget/office")
	m.AwaitOutput(`collector +Shipping +2/2 +[1-9]`, "get", "logtargets")

	// received returns up to which number all lines of a container have arrived.
	received := func(container string) (last int) {
		pattern := regexp.MustCompile(`^a\.shop\|` + container + `\|stdout\|line (\d+)`)
		for _, line := range syslog.Lines() {
			if match := pattern.FindStringSubmatch(line); match != nil && match[1] == fmt.Sprint(last+1) {
				last++
			}
		}
		return last
	}
	c.Await("each line of the job has arrived or is counted", func() bool {
		page := a.Get("/metrics").Body
		dropped := 5000 - received(`flood\|flood[^|]*`)
		return strings.Contains(page, fmt.Sprintf("{outcome=\"over_budget\",target=\"office\"} %d\n", dropped))
	})

	m.KillWarren()
	a.KillWarren()
	lines, requests := received(`till\|till-1-1`), exports.Load()
	a.Start("run")
	c.Await("the worker goes on without a manager, and misses no line", func() bool {
		hasLines := received(`till\|till-1-1`) > lines+20 && received(`till\|till-1-1_scanner`) > 0
		return hasLines && exports.Load() > requests+1
	})
	search := exec.Command("grep", "-rlF", "--exclude-dir=containerd", "-Dskip", logToken, a.DataDir, m.DataDir, a.LogFile)
	if files, _ := search.Output(); len(files) > 0 {
		t.Errorf("the token is on disk in plain text:\n%s", files)
	}
}

// serveOTLP counts the requests that have the token and lines of the till.
func serveOTLP(t *testing.T, on *harness.Node) *atomic.Int64 {
	var count atomic.Int64
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		unzipped, err := gzip.NewReader(r.Body)
		if err != nil || r.Header.Get("Authorization") != "Bearer "+logToken {
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		if body, _ := io.ReadAll(unzipped); strings.Contains(string(body), "flood") {
			t.Error("the collector has got a log that is not selected")
		} else if strings.Contains(string(body), "till-1-1") {
			count.Add(1)
		}
	})}
	var listener net.Listener
	if err := on.Do(func() (err error) { listener, err = net.Listen("tcp", ":4318"); return err }); err != nil {
		t.Fatal(err)
	}
	go server.Serve(listener)
	t.Cleanup(func() { server.Close() })
	return &count
}
