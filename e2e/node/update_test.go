//go:build e2e

package node

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"sync"
	"testing"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
)

// failing are versions of the demo server that do not work, each with the default times.
var failing = map[string]string{
	"no-image":   "image: 127.0.0.1:1/none:1",
	"no-command": image + "command: [/no/such/program]",
	"at-once":    image + "args: [-exit, \"1\"]",
	"with-zero":  image + "args: [-exit, \"0\"]",
	"soon":       image + "args: [-fail-after, 2s]",
	"later":      image + "args: [-fail-after, 4s]",
	"given-up":   image + "args: [-fail-after, 1s]\nrestart: {delay: 10ms, maxAttempts: 1, maxDelay: 10m}",
	"unready":    image + "readiness: {tcp: {port: 9}, startPeriod: 1s, interval: 200ms}",
}

// TestFailingVersions checks that apply --wait never reports a failing version as running, for new and existing services, and that no
// previous task is stopped for it. The next change repairs it. TRIES=n repeats the test.
func TestFailingVersions(t *testing.T) {
	t.Parallel()
	w := startNode(t)
	tries, _ := strconv.Atoi(os.Getenv("TRIES"))
	for range max(tries, 1) {
		failingVersions(w)
	}
}

func failingVersions(w *harness.Node) {
	const unhurried = "\nupdate: {}"
	var good strings.Builder
	for way := range failing {
		good.WriteString(service(way, image))
	}
	w.Apply(good.String(), "--wait")
	before := map[string]v1.Task{}
	for way := range failing {
		before[way] = w.AwaitTask(way, "runs", ready)
	}
	var all sync.WaitGroup
	for way, spec := range failing {
		for _, name := range []string{way, "new-" + way} {
			all.Go(func() {
				r := w.Feed(service(name, spec+unhurried), "apply", "-f", "-", "--wait", "--timeout", "20s")
				if r.Code != 3 && r.Code != 4 {
					w.T.Errorf("%s: apply --wait ends with exit code %d\n%s%s", name, r.Code, r.Out, r.Stderr)
				}
			})
		}
	}
	all.Wait()
	var mended, gone strings.Builder
	for way, task := range before {
		checkAlive(w, task)
		mended.WriteString(service(way, image+"env: {MENDED: 'yes'}"))
		fmt.Fprintf(&gone, " service/new-%s", way)
	}
	w.Apply(mended.String(), "--wait")
	w.Ctl(append([]string{"delete", "--wait"}, strings.Fields(gone.String())...)...)
}

// TestHostPortIsKept checks that a port of the machine stays open while its service is updated on the only node.
func TestHostPortIsKept(t *testing.T) {
	t.Parallel()
	w := startNode(t)
	const spec = image + "ports: [{port: 80, targetPort: 8080, publish: Host, hostPort: 8090}]\nreadiness: {http: {port: 8080}}\n"
	address := w.Address.Addr().String() + ":8090"
	w.Apply(service("web", spec), "--wait")
	first := w.AwaitTask("web", "runs", ready).Metadata.Name
	w.Await("it is reached", func() bool { return answerAt(w, address) == first })
	w.Apply(service("web", spec+"env: {V: two}"))
	w.AwaitMoment("the new task has taken over", func() bool {
		who := answerAt(w, address)
		if who == "" {
			t.Fatal("nobody answers during the update")
		}
		return who != first && len(w.Tasks("web")) == 1
	})
}
