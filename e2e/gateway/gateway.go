//go:build e2e

// Package gateway runs a shop on a small machine, beside a neighbour that exhausts what they share. PostgreSQL and nginx
// serve a customer outside. The tests here run it in control groups and on a loop device, and e2e/vm on a real kernel.
package gateway

import (
	"context"
	_ "embed"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
)

// Port is where the shop answers.
const Port = 8070

// The promises to the shop's owner.
const (
	maxWait  = 10 * time.Second
	maxDelay = time.Minute // until an offender is posted
)

// The shop has two Notifications. Only the first neighbour waits for the default delay, which keeps the tests short.
const usualSite, quickSite = "usual-site", "quick-site"

// Machine is a node of 1 GB that has the image of hack/notes-image, and about 500 MB of free disk.
type Machine struct {
	// Sh runs a script that calls warrenctl.
	Sh func(ctx context.Context, script string) (string, error)
	// Dial connects to Port from outside.
	Dial func(context.Context) (net.Conn, error)
	// FreeMemory returns the MiB that tasks can still get.
	FreeMemory func() int
	// Timeout limits everything that must happen.
	Timeout time.Duration
}

var (
	//go:embed testdata/shop.compose.yaml
	shopFile string
	//go:embed testdata/neighbour.py
	neighbourProgram string
)

// Shop is the shop on a machine, with its customer.
type Shop struct {
	Machine
	customer   *customer
	neighbours int
}

// Open starts the shop and its customer, who buys until the test ends.
func Open(t *testing.T, m Machine) *Shop {
	t.Helper()
	s := &Shop{Machine: m, customer: newCustomer(m)}
	s.apply(t, shopFile)
	var buying sync.WaitGroup
	buying.Go(func() { s.customer.run(t.Context()) })
	t.Cleanup(buying.Wait)
	s.awaitSales(t, 1)
	for site, delay := range map[string]string{usualSite: "", quickSite: "delay: 1s"} {
		s.apply(t, fmt.Sprintf(`{apiVersion: warren.io/v1, kind: Notification, metadata: {name: %s},
spec: {site: %[1]s, url: "http://127.0.0.1:%d/alerts", %s}}`, site, Port, delay))
	}
	s.customer.longestWait()
	return s
}

// in returns the machine's shell for a test.
func (m Machine) in(t *testing.T) harness.Shell {
	shell := harness.Shell{Waiter: harness.Waiter{T: t, Limit: m.Timeout}, Exec: m.Sh}
	shell.State = func() string { return shell.Try(stateScript).Out }
	return shell
}

const stateScript = `warrenctl get tasks -o wide
warrenctl get nodes -o yaml | grep -A9 shortages:
warrenctl events | tail -n 20`

func (m Machine) apply(t *testing.T, file string, flags ...string) {
	t.Helper()
	m.in(t).Sh("warrenctl apply -f - " + strings.Join(flags, " ") + " <<'END'\n" + file + "\nEND")
}

func (s *Shop) awaitSales(t *testing.T, n int) {
	t.Helper()
	goal := s.customer.acknowledged() + n
	s.in(t).Await("the shop sells", func() bool { return s.customer.acknowledged() >= goal })
}

func (s *Shop) tasks(t *testing.T) []v1.Task {
	t.Helper()
	var list struct{ Items []v1.Task }
	if out := s.in(t).Sh("warrenctl get tasks -o json"); json.Unmarshal([]byte(out), &list) != nil {
		t.Fatalf("get tasks: %s", out)
	}
	return list.Items
}

// Neighbour is what a neighbour does. A piece is 4 MiB of memory, 1 MiB of disk, or one of anything else.
type Neighbour struct {
	Resource string // see testdata/neighbour.py
	Rate     int    // pieces a second; 0 takes all at once
	Many     bool   // in many processes
	pieces   int    // after which it rests; 0 for never
}

// String names a subtest.
func (n Neighbour) String() string {
	pace := map[bool]string{true: "at once", false: "slowly"}[n.Rate == 0]
	return fmt.Sprintf("%s %s in %s", n.Resource, pace, n.processes())
}

func (n Neighbour) processes() string { return map[bool]string{true: "many", false: "one"}[n.Many] }

// start starts a neighbour as a service of a Compose project.
func (s *Shop) start(t *testing.T, project string, n Neighbour) (service string) {
	t.Helper()
	command := []string{"python3", "-c", neighbourProgram, n.Resource, strconv.Itoa(n.Rate), n.processes()}
	if n.pieces > 0 {
		command = append(command, strconv.Itoa(n.pieces))
	}
	quoted, _ := json.Marshal(command)
	volumes := ""
	if n.writes() {
		volumes = `, volumes: ["film:/film"]`
	}
	s.apply(t, fmt.Sprintf("name: %s\nvolumes: {film: {}}\nservices:\n  hog: {image: \"warren.io/notes:1\", restart: always, "+
		"stop_signal: SIGKILL, command: %s%s}", project, quoted, volumes))
	return project + "-hog"
}

func (n Neighbour) writes() bool {
	return slices.Contains([]string{"disk", "inodes", "bandwidth", "server", "shared"}, n.Resource)
}

func (s *Shop) awaitLog(t *testing.T, service, line string) {
	t.Helper()
	s.in(t).Await(service+" logs "+line, func() bool {
		out := s.in(t).Try("warrenctl logs service/" + service).Out
		return strings.Contains(out, line)
	})
}

// beside runs a function while a neighbour runs, removes that and its files through the API, and checks the shop.
func (s *Shop) beside(t *testing.T, n Neighbour, meanwhile func(service string)) {
	t.Helper()
	s.neighbours++
	project := "n" + strconv.Itoa(s.neighbours)
	service := s.start(t, project, n)
	meanwhile(service)
	if n.writes() { // as help troubleshooting says
		s.in(t).Sh("warrenctl scale service/" + service + " --replicas 0")
		s.in(t).Sh("warrenctl run --rm -u 0 -v " + project + "-film:/film --entrypoint find warren.io/notes:1 /film -mindepth 1 -delete")
	}
	s.in(t).Sh("warrenctl delete service/" + service)
	s.awaitSales(t, 2)
	s.check(t)
}

// check checks that the shop has not noticed anything.
func (s *Shop) check(t *testing.T) {
	t.Helper()
	wait := s.customer.longestWait()
	if t.Logf("the customer has waited for up to %s", wait.Round(time.Millisecond)); wait >= maxWait {
		t.Errorf("longest wait = %s, want less than %s", wait, maxWait)
	}
	for _, task := range s.tasks(t) {
		if strings.HasPrefix(task.Spec.Service, "shop-") && (task.Status.Restarts > 0 || !task.Status.Ready) {
			t.Errorf("task %s has %d restarts: %s %s", task.Metadata.Name, task.Status.Restarts, task.Status.ExitReason, task.Status.Message)
		}
	}
	if log := s.in(t).Sh("warrenctl logs service/shop-db"); strings.Count(log, "ready to accept connections") != 1 {
		t.Errorf("PostgreSQL has started more than once:\n%s", log)
	}
	sales := strconv.Itoa(s.customer.acknowledged())
	if rows, err := s.customer.request(t.Context(), http.MethodGet, sales); rows != sales {
		t.Errorf("%s of %s acknowledged sales are in the database: %v", rows, sales, err)
	}
}

// Exhaust checks that a neighbour is stopped, posted and tried again, and that the shop goes on.
func (s *Shop) Exhaust(t *testing.T, n Neighbour) {
	s.beside(t, n, func(service string) {
		posted := s.awaitPost(t, service, s.neighbours == 1)
		var hog v1.TaskStatus
		s.in(t).Await("the neighbour's second try has ended", func() bool {
			hog = s.statusOf(t, service)
			return hog.PID == 0 && (hog.Failures > 1 || hog.Restarts > 1) // a long run resets the failures
		})
		delay := posted.Sub(s.firstWarning(t, service))
		t.Logf("%s, %d restarts, posted after %s: %s", hog.ExitReason, hog.Restarts, delay.Round(time.Second), hog.Message)
		if delay >= maxDelay {
			t.Errorf("posted after %s, want less than %s", delay, maxDelay)
		}
		if why := s.in(t).Try("warrenctl why service/" + service).Out; !strings.Contains(why, service) || !strings.Contains(why, "shop-") {
			t.Errorf("why does not name the offender and the shop:\n%s", why)
		}
	})
}

// firstWarning returns the time of the first one about the task of a service. Its status has only the latest end.
func (s *Shop) firstWarning(t *testing.T, service string) time.Time {
	t.Helper()
	var list struct{ Items []v1.Event }
	out := s.in(t).Sh("warrenctl get events -o json")
	if err := json.Unmarshal([]byte(out), &list); err != nil {
		t.Fatalf("get events: %v\n%s", err, out)
	}
	var times []time.Time
	for _, e := range list.Items {
		if e.Spec.Type == v1.EventWarning && strings.HasPrefix(e.Spec.About.Name, service+"-") {
			times = append(times, e.Status.First)
		}
	}
	if len(times) == 0 {
		t.Fatalf("no warning about %s:\n%s", service, s.in(t).State())
	}
	return slices.MinFunc(times, time.Time.Compare)
}

// Share checks that the shop goes on beside a neighbour that is never stopped, because the kernel divides what it takes.
func (s *Shop) Share(t *testing.T, n Neighbour) {
	s.beside(t, n, func(service string) {
		s.awaitLog(t, service, "began")
		s.awaitSales(t, 20)
		s.checkRuns(t, service)
	})
}

// Fill checks that a neighbour is left alone that takes nearly all memory, and then rests.
func (s *Shop) Fill(t *testing.T) {
	const left = 90 // MiB
	s.beside(t, Neighbour{Resource: "memory", Rate: 25, pieces: (s.FreeMemory() - left) / 4}, func(service string) {
		s.awaitLog(t, service, "done")
		s.awaitSales(t, 30)
		t.Logf("%d MiB are free", s.FreeMemory())
		s.checkRuns(t, service)
	})
}

// Hoard checks that the shop, which opens files for each sale, goes on beside a neighbour that keeps so many open.
func (s *Shop) Hoard(t *testing.T, files int) {
	s.beside(t, Neighbour{Resource: "files", pieces: files}, func(service string) {
		s.awaitLog(t, service, "done")
		s.awaitSales(t, 30)
		s.checkRuns(t, service)
	})
}

// Restart checks that the tries of a recorder leave the shop its room across a crash of the node, and that it runs
// again when there is more. crash kills warren, and starts it again.
func (s *Shop) Restart(t *testing.T, crash func()) {
	s.beside(t, Neighbour{Resource: "disk"}, func(service string) {
		s.awaitPost(t, service, false)
		// Nothing would stop a try while warren is dead.
		s.in(t).Await("the neighbour is held back", func() bool { return isHeldFor(s.statusOf(t, service), 3*time.Second) })
		const data = "$WARREN_DATA_DIR"
		s.in(t).Sh("free=$(df -BM --output=avail " + data + " | tr -dc 0-9); fallocate -l $((free > 60 ? free - 60 : 1))M " + data + "/filler")
		crash()
		s.in(t).Await("the node is back", func() bool {
			why := s.in(t).Try("warrenctl why service/" + service).Out
			return strings.Contains(why, "of disk space")
		})
		s.awaitSales(t, 30)
		tries := s.statusOf(t, service).Restarts
		s.in(t).Sh("find " + data + "/volumes -path '*film*' -size +1M -delete; rm " + data + "/filler")
		s.in(t).Await("the neighbour runs again", func() bool { return s.statusOf(t, service).Restarts > tries })
	})
}

// isHeldFor reports whether a task has no process, and gets none for at least a time.
func isHeldFor(status v1.TaskStatus, least time.Duration) bool {
	_, timeOfDay, _ := strings.Cut(status.Message, "; started again at ")
	due, err := time.Parse(time.RFC3339, status.FinishedAt.UTC().Format(time.DateOnly)+"T"+timeOfDay)
	if err != nil || status.PID != 0 {
		return false
	}
	if status.FinishedAt.Sub(due) > time.Hour { // it is due after midnight
		due = due.AddDate(0, 0, 1)
	}
	return time.Until(due) >= least
}

// Overrun checks that the files of a neighbour can be removed that was quick enough to take the last inode.
func (s *Shop) Overrun(t *testing.T) {
	// PostgreSQL would not survive its next checkpoint without an inode. This one puts that off for five minutes.
	s.in(t).Sh("warrenctl exec service/shop-db -- psql -c CHECKPOINT")
	s.beside(t, Neighbour{Resource: "inodes", Rate: 12000}, func(service string) {
		s.awaitPost(t, service, false)
		volume := strings.TrimSuffix(service, "hog") + "film"
		s.in(t).Sh("cd $WARREN_DATA_DIR/volumes/" + volume + "-*/data && i=0 && while true >$((i += 1)); do :; done")
		s.in(t).Sh("warrenctl wait node/gateway --for 'jsonpath={.status.diskFault.reason}=NoInodes'")
	})
}

// Spare checks that a server with a volume ends for the sake of the database, and is not held back.
func (s *Shop) Spare(t *testing.T, n Neighbour) {
	s.beside(t, n, func(service string) {
		s.awaitPost(t, service, false)
		s.in(t).Await("the neighbour starts again", func() bool {
			s.awaitSales(t, 3)
			return s.statusOf(t, service).Restarts > 0
		})
	})
}

func (s *Shop) statusOf(t *testing.T, service string) (status v1.TaskStatus) {
	t.Helper()
	for _, task := range s.tasks(t) {
		if task.Spec.Service == service {
			status = task.Status
		}
	}
	return status
}

// awaitPost waits, with nobody on the machine, until the end of a service is posted. It returns the time by the
// machine's clock.
func (s *Shop) awaitPost(t *testing.T, service string, withDelay bool) (at time.Time) {
	t.Helper()
	s.in(t).Await("the end of the neighbour is posted", func() bool {
		s.awaitSales(t, 3)
		alerts, _ := s.customer.request(t.Context(), http.MethodGet, "alerts")
		for alert := range strings.Lines(alerts) {
			isEnd := strings.Contains(alert, "stopped because") || strings.Contains(alert, "killed because")
			if isEnd && strings.Contains(alert, service) && (!withDelay || strings.Contains(alert, usualSite)) {
				var seconds int64
				_, _ = fmt.Sscan(alert, &seconds)
				at = time.Unix(seconds, 0)
				return true
			}
		}
		return false
	})
	return at
}

func (s *Shop) checkRuns(t *testing.T, service string) {
	t.Helper()
	if hog := s.statusOf(t, service); hog.ExitReason != "" {
		t.Errorf("the neighbour has ended: %s", hog.Message)
	}
}
