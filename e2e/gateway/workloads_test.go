//go:build e2e

package gateway

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	v1 "warren.io/warren/apis/v1"
)

// endless is more MiB than a gateway has of anything.
const endless = 1 << 20

var workloads = []struct {
	name string
	run  func(*experiment)
}{
	{"temporary file", temporaryFile},
	{"queue", boundedQueue},
	{"dump", loadDump},
	{"mapped file", mappedFile},
	{"cache", fillCache},
	{"model", loadModel},
	{"bad release", badRelease}, // before the shortages, whose end it would have to await
	{"leaking display", leakingDisplay},
	{"leak beside a till", leakBesideTill},
	{"flood beside a journal", floodBesideJournal},
	{"flood beside an idle till", floodBesideIdleTill},
	{"update without room", updateWithoutRoom},
	{"updates with room", updatesWithRoom},
	{"export that barely fits", exportBesideJournal},
	{"pool", writeToPool}, // last, since the pool outlasts it
}

// TestWorkloads runs each workload on a twin. What fits completes, and no service stays down. EVICTION=off shows that
// a workload does so without eviction, too. SEED draws other sizes, rates and bystanders. For one workload:
// -run TestWorkloads/queue.
func TestWorkloads(t *testing.T) {
	t.Parallel()
	seed, err := strconv.ParseUint(cmp.Or(os.Getenv("SEED"), "1"), 10, 64)
	if err != nil {
		t.Fatal(err)
	}
	eviction := cmp.Or(os.Getenv("EVICTION"), "auto")
	node, machine := twin(t, "8G", "--eviction", eviction)
	for i, workload := range workloads {
		t.Run(workload.name, func(t *testing.T) {
			x := experiment{Machine: machine, node: node, eviction: eviction, t: t}
			x.rng = rand.New(rand.NewPCG(seed, uint64(i)))
			defer x.clear()
			workload.run(&x)
		})
	}
}

func temporaryFile(x *experiment) {
	x.start(program("app", "export", x.draw(400, 440), x.draw(40, 80)).withVolume("size: 1Gi"))
	x.leaveDisk(600)
	x.completes("app")
}

func boundedQueue(x *experiment) {
	x.start(program("queue", "queue", 150, x.draw(20, 60)).withVolume("size: 200Mi"), x.bystander())
	x.leaveDisk(x.draw(300, 380))
	x.cue("queue")
	x.reaches("queue", "queued")
	x.completes("queue")
}

func loadDump(x *experiment) {
	const script = "echo secret >/tmp/password && chown postgres /v && " +
		"exec setpriv --reuid postgres --regid postgres --clear-groups database /v /tmp/password"
	db := service{name: "db", command: []string{"sh", "-c", script}}.listening(5432).withVolume("")
	x.start(db, server("idle", 0).withVolume(""), program("load", "restore", x.draw(90, 110), x.draw(15, 40)))
	x.leaveDisk(420) // the table and its log take up to 250
	x.completes("load")
}

func writeToPool(x *experiment) {
	x.start(program("app", "export", 1400, x.draw(100, 300)).withVolume(""), x.bystander())
	x.leaveDisk(2400)
	x.in(x.t).Sh("warrenctl volume convert app")
	x.in(x.t).Await("app runs again", func() bool { return x.status("app").Ready })
	x.in(x.t).Sh("warrenctl exec service/app -- grep ' /v xfs ' /proc/mounts")
	x.completes("app")
}

func mappedFile(x *experiment) {
	x.start(program("map", "lookup", x.draw(300, 400), 15).withVolume(""), program("app", "grow", 860, 890, x.draw(2, 3)))
	x.cue("map")
	x.completes("app")
	x.reaches("map", "done")
}

func fillCache(x *experiment) {
	x.start(x.bystander())
	x.start(program("cache", "grow", 0, x.FreeMemory()-x.draw(90, 130), x.draw(150, 400)))
	x.completes("cache")
}

// loadModel takes the machine to 96 % of its memory, as fast as it can and then slowly.
func loadModel(x *experiment) {
	const left = 41 // MiB
	x.start(server("web", 0))
	x.start(program("model", "model", x.draw(10, 40)))
	x.in(x.t).Sh(fmt.Sprintf("warrenctl exec service/model -- sh -c 'echo %d >/tmp/size'", x.FreeMemory()-left))
	x.completes("model")
	x.t.Logf("%d MiB are free", x.FreeMemory())
	x.checkProtected("web")
}

func leakingDisplay(x *experiment) {
	x.start(program("display", "grow", 100, endless, x.draw(200, 400)), server("web", 0))
	for range 3 {
		x.comesBack("display")
	}
	x.checkProtected("web")
}

func leakBesideTill(x *experiment) {
	x.start(program("sign", "grow", 0, endless, x.draw(50, 200)), server("till", x.draw(520, 650)))
	x.cue("sign")
	x.in(x.t).Await("a service has restarted", func() bool { return x.status("sign").Restarts+x.status("till").Restarts > 0 })
	x.checkProtected("till")
	x.in(x.t).Await("both run", func() bool { return x.status("sign").Ready && x.status("till").Ready })
}

func floodBesideJournal(x *experiment) {
	journal := program("journal", "journal").listening(8080).withVolume("")
	x.start(program("recorder", "export", endless, x.draw(60, 150)).withVolume(""), journal)
	x.leaveDisk(x.draw(450, 600))
	if x.eviction == "off" { // on a full disk it may never start again
		x.cue("recorder")
		x.in(x.t).Await("the recorder has ended", func() bool { return hasEnded(x.status("recorder")) })
		return
	}
	x.comesBack("recorder")
	x.checkProtected("journal")
}

// floodBesideIdleTill has a till that has written nothing since its start.
func floodBesideIdleTill(x *experiment) {
	if x.eviction == "off" { // see floodBesideJournal
		return
	}
	x.start(program("recorder", "record", x.draw(30, 60)).withVolume(""), server("till", 0).withVolume(""))
	x.leaveDisk(x.draw(200, 300))
	x.comesBack("recorder")
	x.in(x.t).Sh(`warrenctl exec service/till -- python3 -c 'open("/v/sales", "wb").write(bytes(16 << 20))'`)
	x.checkProtected("till")
	if reason := x.status("recorder").ExitReason; reason != v1.ReasonEvicted {
		x.t.Errorf("the recorder has ended as %s, want %s", reason, v1.ReasonEvicted)
	}
}

// exportBesideJournal takes one stop to show that it cleans up.
func exportBesideJournal(x *experiment) {
	journal := program("journal", "journal").listening(8080).withVolume("")
	x.start(program("export", "export", 280, 30).withVolume(""), journal)
	x.leaveDisk(322)
	if x.eviction == "auto" {
		x.comesBack("export")
	}
	x.cue("export")
	x.in(x.t).Await("the export is done", func() bool {
		log := x.in(x.t).Try("warrenctl logs service/export").Out
		return strings.Contains(log, "done")
	})
	x.checkProtected("journal")
}

func updateWithoutRoom(x *experiment) {
	size := x.draw(580, 680)
	x.start(server("large", size), x.bystander())
	x.start(server("large", size+1))
	x.checkNoneEnded()
	if events := x.in(x.t).Sh("warrenctl events"); !strings.Contains(events, "large-1-1 has stopped: it needs about") {
		x.t.Errorf("no event says why the old task stopped first:\n%s", events)
	}
}

// updatesWithRoom has room for one more task, but not for three.
func updatesWithRoom(x *experiment) {
	release := func(size int) {
		x.start(server("one", size), server("two", size), server("web", size).published())
	}
	size := x.draw(180, 200)
	release(size)
	visitor := newCustomer(x.Machine)
	visit := func() error {
		_, err := visitor.request(x.t.Context(), http.MethodGet, "")
		return err
	}
	x.in(x.t).Await("web answers", func() bool { return visit() == nil })
	var visiting sync.WaitGroup
	defer visiting.Wait()
	ctx, leave := context.WithCancel(x.t.Context())
	defer leave()
	visiting.Go(func() {
		for pace := time.Tick(50 * time.Millisecond); ctx.Err() == nil; <-pace {
			if err := visit(); err != nil {
				x.t.Errorf("a request is lost: %v", err)
				return
			}
		}
	})
	release(size + 1)
	x.checkNoneEnded()
}

func badRelease(x *experiment) {
	size := x.draw(580, 680)
	x.start(server("app", size), x.bystander())
	x.in(x.t).Await("no shortage excuses a failure", func() bool { return !x.hasAcuteShortage() })
	x.apply(x.t, program("app", "crash", size).listening(8080).manifest())
	x.in(x.t).Await("the good release runs again", func() bool {
		phase := x.in(x.t).Sh("warrenctl get service/app -o 'jsonpath={.status.rollout.phase}' || true")
		return strings.Contains(phase, string(v1.RolledBack)) && x.status("app").Ready
	})
	x.checkProtected("app")
	x.checkProtected("bystander")
}
