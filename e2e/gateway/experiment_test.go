//go:build e2e

package gateway

import (
	_ "embed"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
)

// maxDowntime is the promise to a service that could run again.
const maxDowntime = 30 * time.Second

//go:embed testdata/workload.py
var workloadProgram string

// service is one without limits, reservations or a priority.
type service struct {
	name     string
	command  []string
	port     int
	isPublic bool
	volume   string // the spec of its volume at /v, if it has one
}

// program returns a service that runs a function of testdata/workload.py.
func program(name, function string, numbers ...int) service {
	s := service{name: name, command: []string{"python3", "-uc", workloadProgram, function}}
	for _, n := range numbers {
		s.command = append(s.command, strconv.Itoa(n))
	}
	return s
}

// server returns a web server that holds so many MiB.
func server(name string, size int) service { return program(name, "server", size).listening(8080) }

func (s service) listening(port int) service {
	s.port = port
	return s
}

func (s service) published() service {
	s.isPublic = true
	return s
}

func (s service) withVolume(fields string) service {
	s.volume = "{retain: Delete, " + fields + "}"
	return s
}

func (s service) manifest() string {
	const object = "---\n{apiVersion: warren.io/v1, kind: %s, metadata: {name: %s}, spec: %s}\n"
	command, _ := json.Marshal(s.command)
	spec := fmt.Sprintf(`image: "warren.io/notes:1", stopGracePeriod: 1s, update: {minHealthyTime: 500ms}, command: %s`, command)
	if s.port != 0 {
		port := fmt.Sprint("port: ", s.port)
		if s.isPublic {
			port += fmt.Sprint(", publish: Host, hostPort: ", Port)
		}
		spec += fmt.Sprintf(", ports: [{%s}], readiness: {tcp: {port: %d}}", port, s.port)
	}
	volume := ""
	if s.volume != "" {
		volume = fmt.Sprintf(object, "Volume", s.name, s.volume)
		spec += ", mounts: [{path: /v, volume: " + s.name + "}]"
	}
	return volume + fmt.Sprintf(object, "Service", s.name, "{"+spec+"}")
}

// experiment is one run of a workload on a twin.
type experiment struct {
	Machine
	node     *harness.Node
	eviction string // the node's setting
	t        *testing.T
	rng      *rand.Rand
}

func (x *experiment) draw(least, most int) int {
	x.t.Helper()
	n := least + x.rng.IntN(most-least+1)
	x.t.Logf("drew %d from %d to %d", n, least, most)
	return n
}

// bystander draws a small neighbour that needs nothing more than it has.
func (x *experiment) bystander() service {
	s := server("bystander", 0)
	if x.draw(0, 1) == 1 {
		return s.withVolume("")
	}
	return s
}

// start creates or updates services, and waits until they are set up.
func (x *experiment) start(services ...service) {
	x.t.Helper()
	var file string
	for _, s := range services {
		file += s.manifest()
	}
	x.apply(x.t, file, "--wait")
	for _, s := range services {
		if s.port == 0 {
			x.reaches(s.name, "set up")
		}
	}
}

// leaveDisk fills the disk except for so many MiB.
func (x *experiment) leaveDisk(free int) {
	x.t.Helper()
	x.in(x.t).Sh(fmt.Sprintf("cd $WARREN_DATA_DIR && fallocate -l $(($(df -BM --output=avail . | tr -dc 0-9) - %d))M filler", free))
}

// clear leaves the twin empty for the next workload.
func (x *experiment) clear() {
	if x.t.Failed() {
		x.t.Log(x.in(x.t).State())
	}
	x.in(x.t).Sh("rm -f $WARREN_DATA_DIR/filler; warrenctl get services -o name | xargs -r warrenctl delete")
	x.in(x.t).Await("the tasks are gone", func() bool { return len(x.tasks()) == 0 })
	x.in(x.t).Sh("warrenctl get volumes -o name | xargs -r warrenctl delete")
	x.in(x.t).Await("the volumes are gone", func() bool { return len(harness.Items[v1.Volume](x.node, "volumes")) == 0 })
}

func (x *experiment) tasks() []v1.Task { return harness.Items[v1.Task](x.node, "tasks") }

// hasAcuteShortage reports whether the node says so, as it does for a minute after a task has ended in one.
func (x *experiment) hasAcuteShortage() bool {
	node := harness.Items[v1.Node](x.node, "nodes")[0]
	return slices.ContainsFunc(node.Status.Shortages, func(s v1.Shortage) bool { return s.Acute })
}

// status returns that of the newest task of a service.
func (x *experiment) status(service string) (status v1.TaskStatus) {
	for _, task := range x.tasks() {
		if task.Spec.Service == service {
			status = task.Status
		}
	}
	return status
}

func (x *experiment) cue(service string) {
	x.t.Helper()
	x.in(x.t).Sh("warrenctl exec service/" + service + " -- touch /tmp/cue")
}

// reaches waits for a line in the log of a service. No process of any service may end before.
func (x *experiment) reaches(service, line string) {
	x.t.Helper()
	for _, task := range x.tasks() {
		if task.Spec.Service != service {
			continue
		}
		x.in(x.t).Await(service+" logs "+line, func() bool {
			log := x.in(x.t).Try("warrenctl logs task/" + task.Metadata.Name).Out
			x.checkNoneEnded()
			return strings.Contains(log, line)
		})
		return
	}
	x.t.Fatalf("service %s has no task", service)
}

// completes checks that a service does its work at the first try.
func (x *experiment) completes(service string) {
	x.t.Helper()
	x.cue(service)
	x.reaches(service, "done")
}

// comesBack lets a service run out of something, and checks that it soon runs again.
func (x *experiment) comesBack(service string) {
	x.t.Helper()
	before := x.status(service)
	x.cue(service)
	var after v1.TaskStatus
	x.in(x.t).Await(service+" runs again", func() bool {
		after = x.status(service)
		return after.Restarts > before.Restarts && after.Ready
	})
	if after.FinishedAt.Equal(before.FinishedAt) { // it was back before a full disk could record its end
		return
	}
	downtime := after.StartedAt.Sub(after.FinishedAt)
	x.t.Logf("%s was down for %s: %s", service, downtime.Round(time.Millisecond), after.ExitReason)
	if downtime > maxDowntime {
		x.t.Errorf("%s was down for %s, want at most %s", service, downtime, maxDowntime)
	}
}

func hasEnded(s v1.TaskStatus) bool { return s.Restarts > 0 || s.ExitReason != "" }

func (x *experiment) checkNoneEnded() {
	x.t.Helper()
	for _, task := range x.tasks() {
		if hasEnded(task.Status) {
			x.t.Fatalf("%s has ended: %s %s", task.Metadata.Name, task.Status.ExitReason, task.Status.Message)
		}
	}
}

// checkProtected checks that a service runs. With eviction, it must never have ended.
func (x *experiment) checkProtected(service string) {
	x.t.Helper()
	x.in(x.t).Await(service+" runs", func() bool { return x.status(service).Ready })
	if s := x.status(service); hasEnded(s) && x.eviction != "off" {
		x.t.Errorf("%s has ended: %s %s", service, s.ExitReason, s.Message)
	}
}
