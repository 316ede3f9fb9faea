package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strings"
	"sync"
	"syscall"
)

// runner runs the steps of a tier. A step that fails does not stop the others, unless they need its result.
type runner struct {
	tests   suite
	report  *report
	ci      bool
	slots   int // for end-to-end tests, which mostly wait
	journal *journal
}

const simulation = module + "runtime/sim"

// quickSimulation are the tests of the simulation in quick: random clusters with faults, and whether the generator of
// the promises knows all fields. Tier long has the scenarios and that generator.
const quickSimulation = "^Test(Seeds|SameSeedSameHistory|EveryFieldIsDrawn|VerbsNameTheirCauses)$"

// racePackages run their unit tests under the race detector in long: those in which goroutines share the most.
var racePackages = []string{
	"./runtime/store", "./runtime/store/cachestore", "./runtime/store/memstore", "./runtime/control", "./runtime/api/server", "./runtime/cluster/uplink",
	"./runtime/cluster/membership", "./runtime/api/admission", "./runtime/addons/gitops", "./runtime/node", "./runtime/host/network/dns", "./runtime/host/volumes",
	"./runtime/host/containers", "./runtime/host/containers/tasklog", "./runtime/host/containers/readiness",
	"./runtime/host/machine/eviction", "./runtime/host/containers/shims", "./runtime/host/volumes/shares",
	"./runtime/node/agent", "./runtime/addons/gitops/bundles", "./runtime/addons/backups", "./runtime/node/logs",
	"./runtime/node/hosts", "./runtime/node/images/imagecopies", "./runtime/node/images", "./runtime/node/images/imagepeers",
	"./runtime/node/controlplane", "./runtime/node/metrics", "./runtime/host/network/netif",
	"./runtime/node/part", "./runtime/node/cluster/...", "./runtime/node/volumes",
}

// raceEtcdTests restore a store and replace etcd's transport. The whole package is too slow under the detector.
const raceEtcdTests = "^Test(Plant|DatabaseOfBefore|ConnectionsEnd|AddressChanges)$"

// quick leaves out the smoke tests if noNodes says why this machine cannot run them.
func (r *runner) quick(ctx context.Context, noNodes string) {
	if !r.build(ctx) {
		return
	}
	r.unitWithoutSimulation(ctx)
	r.simulate(ctx, "simulation", "-run")
	smoke := r.tests.endToEnd(func(t *test) bool { return t.smoke })
	if noNodes != "" {
		r.report.leftOut(smoke, fmt.Sprintf("%d smoke tests on real nodes, because %s:", len(smoke), noNodes))
		return
	}
	r.endToEnd(ctx, "smoke tests", smoke, plain)
}

// restOfCI gives the processor time that end-to-end tests leave to the linter and vet.
func (r *runner) restOfCI(ctx context.Context) {
	if !r.build(ctx) || !r.fixtures(ctx) {
		return
	}
	var background sync.WaitGroup
	defer background.Wait()
	background.Go(func() {
		r.step(ctx, "lint", command{args: []string{"make", "-s", "lint"}, idle: true})
		r.step(ctx, "vet", command{args: []string{"go", "vet", "-tags", tags("e2e"), "./..."}, idle: true, compiles: true})
	})
	r.endToEnd(ctx, "end-to-end tests", r.tests.endToEnd(func(t *test) bool { return !t.smoke && !t.long }), plain)
}

// long runs what CI does not. The work that has no time limits gets the processor time that the tests leave.
func (r *runner) long(ctx context.Context) error {
	g, err := newGraph(os.DirFS("."), r.tests, subjectsFile)
	if err != nil {
		return err
	}
	r.journal, err = openJournal(ctx, ".", func(files []string) []*test { return choose(g.causesOfAll(files)).tests })
	if err != nil || !r.build(ctx) || !r.fixtures(ctx) {
		return err
	}
	var background sync.WaitGroup
	background.Go(func() {
		r.resumable("scenarios of the simulation", func(name string) bool { return r.simulate(ctx, name, "-skip") })
		r.resumable("make warrenctl", func(name string) bool {
			// Each system takes minutes to compile, and the source of warrenctl does not differ by processor.
			systems := "SYSTEMS=linux/amd64 darwin/arm64 windows/amd64"
			return r.step(ctx, name, command{args: []string{"make", "-s", "warrenctl", systems}, idle: true})
		})
	})
	long := r.tests.endToEnd(func(t *test) bool { return t.long })
	r.onNodes(ctx, "long tests", long)
	background.Wait()
	// A mutant that does not end in time counts as caught, so it must not wait for a processor.
	r.resumable("make mutants", func(name string) bool {
		return r.step(ctx, name, command{args: []string{"make", "-s", "mutants"}})
	})
	r.race(ctx)
	r.onVirtualMachines(ctx, long)
	return nil
}

// onNodes runs the tests that are not those of e2e/vm.
func (r *runner) onNodes(ctx context.Context, name string, tests []*test) {
	tests = r.notYetPassed(slices.DeleteFunc(slices.Clone(tests), (*test).isOnVirtualMachine), plain)
	if slices.ContainsFunc(tests, func(t *test) bool { return t.long && t.pkg == "e2e/demo" }) {
		r.step(ctx, "the virtual machine of make run", command{args: []string{"hack/vm/image", "demo"}})
	}
	r.endToEnd(ctx, name, tests, plain)
}

// onVirtualMachines runs the tests of e2e/vm. An emulated machine needs a whole processor, or its node times out.
func (r *runner) onVirtualMachines(ctx context.Context, tests []*test) {
	tests = slices.DeleteFunc(slices.Clone(tests), func(t *test) bool { return !t.isOnVirtualMachine() })
	if tests = r.notYetPassed(tests, plain); len(tests) == 0 {
		return
	}
	if r.step(ctx, "images of virtual machines", command{args: []string{"hack/vm/prepare"}, compiles: true}) {
		r.withSlots(roomForVirtualMachines()).endToEnd(ctx, "tests on virtual machines", tests, plain)
	}
}

// roomForVirtualMachines returns how many of their tests can run side by side.
func roomForVirtualMachines() int {
	const memoryPerTest = 4 << 30
	var info syscall.Sysinfo_t
	if syscall.Sysinfo(&info) != nil {
		return 1
	}
	return min(runtime.GOMAXPROCS(0), int(info.Totalram*uint64(info.Unit)/memoryPerTest))
}

func (r *runner) withSlots(n int) *runner {
	limited := *r
	limited.slots = max(1, n)
	return &limited
}

// race runs the tests that use the race detector. It makes each several times slower while their time limits stay, so
// only half as many run at once.
func (r *runner) race(ctx context.Context) {
	half := r.withSlots(r.slots / 2)
	tests := r.notYetPassed(r.tests.endToEnd(func(t *test) bool { return t.race }), race)
	build := command{args: []string{"hack/build/warren"}, env: []string{"RACE=1"}, compiles: true}
	if len(tests) > 0 && r.step(ctx, "build with -race", build) {
		half.endToEnd(ctx, "smoke tests with -race", tests, race)
	}
	unit := func(name string, args ...string) {
		r.resumable(name+" with -race", func(name string) bool {
			return half.goTest(ctx, name, command{env: []string{"CGO_ENABLED=1"}, args: append([]string{"-race"}, args...)})
		})
	}
	unit("unit tests", racePackages...)
	unit("tests of etcd", "-run", raceEtcdTests, "./runtime/store/etcd")
	unit("simulation", "-run", "ImageCop", simulation) // the only simulated clusters with goroutines
}

func (r *runner) build(ctx context.Context) bool {
	return r.step(ctx, "build", command{args: []string{"make", "-s", "build", "hello"}, compiles: true})
}

// fixtures makes what tests would otherwise make on first use, while their time runs and they slow down their neighbours.
func (r *runner) fixtures(ctx context.Context) bool {
	return r.step(ctx, "fixtures", command{args: []string{"hack/fixtures/prepare"}, compiles: true})
}

func (r *runner) unit(ctx context.Context) {
	r.goTest(ctx, "unit tests", command{args: []string{"./..."}})
}

// simulate runs the tests of the simulation that -run or -skip selects with quickSimulation. It has a clock of its own,
// so it can yield to everything else.
func (r *runner) simulate(ctx context.Context, name, selector string) bool {
	return r.goTest(ctx, name, command{env: []string{"SEEDS=30"}, idle: true,
		args: []string{"-short=false", "-timeout", "1h", selector, quickSimulation, simulation}})
}

// unitWithoutSimulation is for a tier that runs the simulation in a step of its own.
func (r *runner) unitWithoutSimulation(ctx context.Context) {
	out, err := exec.CommandContext(ctx, "go", "list", "./...").Output()
	if err != nil {
		r.unit(ctx) // which reports the broken package
		return
	}
	packages := slices.DeleteFunc(strings.Fields(string(out)), func(p string) bool { return p == simulation })
	r.goTest(ctx, "unit tests", command{args: packages})
}
