// Command bench measures real nodes on this machine: starts, throughput, memory, idle load, sizes. It prints a table and writes
// .build/bench.json. Run `make bench`, or this program as root from the top folder after `make build hello`.
//
//	-only NAMES   only these measures, separated by commas: size, cli, list, api, start, replicas, logs, import, database, idle, loss,
//	              failover, alone, scale, growth, update, checks, backup, snapshot, move, secrets, gitops, vip, dns, mesh, floating, copies,
//	              incremental, ingress, fences, pool, pause, relay, metered, editloop, fullsize, ui, sim;
//	              and, only if they are named, ageing, its short form wear, churn, fullstart, which is the beginning of fullsize,
//	              fullupdate, which is its update and takeover, also of another build,
//	              standby, standbyload, deltas, against, which compares with another build, and peers, which compares with Swarm and Nomad
//	-baseline     the other build
//	-agents N     the size of the cluster in fullupdate; each agent has 100 tasks
//	-quick        fewer rounds and shorter windows
//
// Bounds on times depend on the machine and are only reported. Bounds on ratios within one run and on bytes fail the run. The
// size of the program and the time of its start have no bounds.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"syscall"
)

// measure is one subject. It adds rows to the report.
type measure struct {
	name string
	run  func(context.Context, *bench)
}

var measures = []measure{
	{"size", measureSize}, {"cli", measureCLI}, {"list", measureList}, {"api", measureAPI}, {"start", measureStart}, {"replicas", measureReplicas},
	{"logs", measureLogs}, {"import", measureImport}, {"editloop", measureEditLoop}, {"database", measureDatabase}, {"idle", measureIdle}, {"loss", measureLoss}, {"failover", measureFailover}, {"alone", measureAlone}, {"scale", measureScale}, {"growth", measureGrowth}, {"update", measureUpdate}, {"checks", measureChecks},
	{"backup", measureBackup}, {"incremental", measureIncremental}, {"snapshot", measureSnapshot}, {"move", measureMove}, {"secrets", measureSecrets}, {"gitops", measureGitOps}, {"vip", measureVIP}, {"fences", measureFences}, {"dns", measureDNS}, {"ingress", measureIngress}, {"mesh", measureMesh}, {"floating", measureFloating}, {"copies", measureCopies},
	{"history", measureHistory}, {"pool", measurePool}, {"pause", measurePause}, {"relay", measureRelay},
	{"metered", measureMetered}, {"fullsize", measureFullSize}, {"ui", measureUI}, {"sim", measureSim},
}

// onRequest run only if they are named: ageing and churn take up to an hour, wear repeats a part of ageing, against needs a second build,
// peers and commands download Docker and Nomad, and deltas packages of Debian and npm. The pools of the standbys take over 20 GB.
var onRequest = []measure{
	{"ageing", measureAgeing}, {"wear", measureWear}, {"churn", measureChurn}, {"fullstart", measureFullStart}, {"against", measureAgainst}, {"peers", measurePeers},
	{"standby", measureStandby}, {"standbyload", measureStandbyLoad}, {"fullupdate", measureFullUpdate}, {"deltas", measureDeltas},
	{"commands", measureCommands},
}

// bench is a run of the program.
type bench struct {
	quick     bool
	warren    string // path of the binary
	warrenctl string
	baseline  string // path of another build
	image     string // path of the image archive
	fleetSize int    // agents of fullupdate
	report    *report
	cleanups  []func() error // of the present measure
}

// rounds returns the number of repetitions.
func (b *bench) rounds(full, quick int) int {
	if b.quick {
		return quick
	}
	return full
}

func main() {
	err := execMeshHelper()
	if err == nil {
		err = run()
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "bench:", err)
		os.Exit(1)
	}
}

func run() error {
	only := flag.String("only", "", "measure only `NAMES`, with commas between: "+names())
	quick := flag.Bool("quick", false, "fewer rounds and shorter windows")
	out := flag.String("json", ".build/bench.json", "write the results to `FILE`, too")
	warren := flag.String("warren", "bin/warren", "`PATH` of the binary to measure")
	baseline := flag.String("baseline", "", "`PATH` of the binary with which against and fullupdate compare")
	agents := flag.Int("agents", manyAgents, "`NUMBER` of agents in fullupdate")
	flag.Parse()
	chosen, err := choose(*only)
	if err != nil {
		return err
	}
	if *agents < 1 {
		return fmt.Errorf("-agents %d: must be at least 1", *agents)
	}
	if os.Geteuid() != 0 {
		return errors.New("needs root to run containers")
	}
	path, err := filepath.Abs(*warren)
	if err != nil {
		return err
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	b := &bench{quick: *quick, warren: path, warrenctl: filepath.Join(filepath.Dir(path), "warrenctl"), image: ".build/hello.tar", report: newReport(*quick)}
	b.baseline, b.fleetSize = *baseline, *agents
	failed := b.measure(ctx, chosen)
	b.report.print(os.Stdout)
	return errors.Join(failed, b.report.write(*out), b.report.failedBounds())
}

// measure continues after a failed measure.
func (b *bench) measure(ctx context.Context, chosen []measure) error {
	var errs []error
	for _, m := range chosen {
		fmt.Fprintf(os.Stderr, "measuring %s ...\n", m.name)
		noise := b.report.begin(ctx, m.name, b.quick)
		if err := b.run(ctx, m.run); err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", m.name, err))
		}
		noise()
		if ctx.Err() != nil {
			break
		}
	}
	return errors.Join(errs...)
}

// run calls f until it returns or a check fails. Then it ends the context of f and calls what f has passed to cleanup, the last first.
func (b *bench) run(ctx context.Context, f func(context.Context, *bench)) (err error) {
	outer := b.cleanups
	b.cleanups = nil
	ctx, cancel := context.WithCancel(ctx)
	defer func() {
		cancel()
		for _, clean := range slices.Backward(b.cleanups) {
			err = errors.Join(err, clean())
		}
		b.cleanups = outer
	}()
	defer func() {
		switch x := recover().(type) {
		case nil:
		case failure:
			err = x.error
		default:
			panic(x)
		}
	}()
	f(ctx, b)
	return nil
}

func (b *bench) cleanup(f func() error) { b.cleanups = append(b.cleanups, f) }

// failure is an error that ends a measure.
type failure struct{ error }

// check ends the measure if there is an error, like Fatal in a test. Only the goroutine of the measure may call it.
func check(errs ...error) { failOn(errors.Join(errs...)) }

// must returns the result of a call that check would approve.
func must[T any](v T, err error) T {
	failOn(err)
	return v
}

// failOn adds the place in the source at which its caller was called.
func failOn(err error) {
	if err != nil {
		_, file, line, _ := runtime.Caller(2)
		panic(failure{fmt.Errorf("%s:%d: %w", filepath.Base(file), line, err)})
	}
}

func names() string {
	var all []string
	for _, m := range slices.Concat(measures, onRequest) {
		all = append(all, m.name)
	}
	return strings.Join(all, ", ")
}

func choose(only string) ([]measure, error) {
	if only == "" {
		return measures, nil
	}
	var chosen []measure
	for name := range strings.SplitSeq(only, ",") {
		all := slices.Concat(measures, onRequest)
		i := slices.IndexFunc(all, func(m measure) bool { return m.name == name })
		if i < 0 {
			return nil, fmt.Errorf("-only %s: there are %s", name, names())
		}
		chosen = append(chosen, all[i])
	}
	return chosen, nil
}
