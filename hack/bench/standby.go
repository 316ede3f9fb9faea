package main

import (
	"context"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"time"

	"golang.org/x/sys/unix"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/testbed"
	"warren.io/warren/runtime/host/volumes"
)

// With a fill factor of 10, each unit of pgbench's scale takes about so many bytes.
const bytesPerScale = 135e6

const roundsPerCheckpoint = 3

var gatewayTwin = testbed.Limits{Memory: 1 << 30, Processes: 600, Disk: "32G", Bandwidth: 40e6, IOPS: 1000}

// measureStandby measures what it costs to keep a standby of PostgreSQL on two gateways with ext4, at two sizes.
// 5,000 rounds would take nodes 14 hours, so BenchmarkAgeing in runtime/host/volumes/blocks makes those.
func measureStandby(ctx context.Context, b *bench) {
	must(output(exec.CommandContext(ctx, "hack/notes-image")))
	var times [][]time.Duration // by size and stage
	stages := []string{"new", "after a restart"}
	for _, scale := range []int{b.rounds(4, 1), b.rounds(38, 4)} {
		check(b.run(ctx, func(ctx context.Context, b *bench) {
			s := b.protect(ctx, scale, &gatewayTwin)
			defer s.trickle(ctx)()
			s.awaitRounds(ctx, roundsPerCheckpoint) // until the updates reach the tables
			fresh := s.measureRounds(ctx, stages[0], func() {})
			restarted := s.measureRounds(ctx, stages[1], func() {
				check(s.primary.host.Kill(testbed.Warren))
				s.primary = must(b.restart(ctx, s.primary))
			})
			times = append(times, []time.Duration{fresh, restarted})
		}))
	}
	for i, stage := range stages {
		b.report.add(row{Name: "time of a round at the larger size, " + stage, Unit: "x", Max: 1.5,
			Value: times[1][i].Seconds() / times[0][i].Seconds()})
	}
}

// measureStandbyLoad compares pgbench with a standby, in a pool without one, and on plain ext4.
func measureStandbyLoad(ctx context.Context, b *bench) {
	const scale, seconds = 4, 20 // two rounds
	must(output(exec.CommandContext(ctx, "hack/notes-image")))
	s, bed := b.protect(ctx, scale, nil), b.network()
	pooled := must(b.startWarren(ctx, must(bed.AddHost("pool")), "run", "--node-name", "pool", "--volume-pool", "4Gi"))
	others := []string{s.fill(ctx, pooled, v1.VolumeSpec{}), s.fill(ctx, b.startNode(ctx, bed, "plain"), v1.VolumeSpec{})}
	var ours []float64
	theirs, ratios := make([][]float64, len(others)), make([][]float64, len(others))
	first := len(s.rounds())
	before := loadTimes(s.primary, s.standby, pooled)
	for range b.rounds(3, 1) {
		rate := s.rate(ctx, s.socket, seconds)
		ours = append(ours, rate)
		s.settle(ctx)
		for i, socket := range others {
			other := s.rate(ctx, socket, seconds)
			theirs[i], ratios[i] = append(theirs[i], other), append(ratios[i], rate/other)
			s.query(ctx, socket, "checkpoint")
		}
	}
	rates := func(i int) string { return fmt.Sprintf("%.0f against %.0f transactions a second", ours, theirs[i]) }
	rounds := s.roundsFrom(first)
	b.report.add(
		row{Name: "pgbench with a standby, beside a pool without one", Value: median(ratios[0]), Unit: "x", Min: 0.9,
			Samples: len(ours), Note: rates(0) + "; the standby shares the processors and the disk"},
		row{Name: "the same beside plain ext4", Value: median(ratios[1]), Unit: "x", Samples: len(ours), Note: rates(1)},
		row{Name: "  longest pause", Value: milliseconds(slices.Max(rounds.pauses)), Unit: "ms"},
		row{Name: "  greatest age of the copy", Value: slices.Max(rounds.ages).Seconds(), Unit: "s"})

	count, after := sum(ours)*seconds, loadTimes(s.primary, s.standby, pooled)
	b.report.add(row{Name: "  sent for each transaction", Value: rounds.sent / 1e3 / count, Unit: "kB"})
	for _, x := range []struct {
		who            string
		seconds, count float64
	}{
		{"the database without a standby", after.unprotected - before.unprotected, sum(theirs[0]) * seconds},
		{"the database with one", after.database - before.database, count},
		{"warren on its node", after.primary - before.primary, count},
		{"warren on the standby", after.standby - before.standby, count},
	} {
		b.report.add(row{Name: "  processor time for each, " + x.who, Value: 1e6 * x.seconds / x.count, Unit: "µs"})
	}
}

// loadTime is the processor seconds that the parties of measureStandbyLoad have used, without the kernel's own threads.
type loadTime struct{ unprotected, database, primary, standby float64 }

func loadTimes(primary, standby, unprotected *node) loadTime {
	of := func(n *node, kind testbed.Kind) float64 {
		own, children := processorTime(n, kind)
		return own + children
	}
	return loadTime{of(unprotected, testbed.Task), of(primary, testbed.Task), of(primary, testbed.Warren), of(standby, testbed.Warren)}
}

func sum(all []float64) (total float64) {
	for _, x := range all {
		total += x
	}
	return total
}

// protected is a database with a standby.
type protected struct {
	*postgres
	b                *bench
	primary, standby *node
	scale            int
	socket           string // its directory
}

// protect starts both nodes, on machines with limits unless those are nil.
func (b *bench) protect(ctx context.Context, scale int, limits *testbed.Limits) *protected {
	bed := b.network()
	h, other := must(bed.AddHost("primary")), must(bed.AddHost("standby"))
	if limits != nil {
		must(h.Confine(*limits))
		must(other.Confine(*limits))
	}
	s := &protected{b: b, scale: scale, postgres: unpackPostgres(ctx, filepath.Dir(h.DataDir))}
	s.primary = must(b.startWarren(ctx, h, "run", "--node-name", h.Name, "--listen", apiOf(h)))
	s.socket = s.fill(ctx, s.primary, v1.VolumeSpec{Standby: v1.VolumeStandby{Every: meta.Duration(10 * time.Second)}})
	s.standby = must(b.startWarren(ctx, other, "join", apiOf(h), "--token", b.token(ctx, h, "--role", "worker"),
		"--node-name", other.Name, "--log-level", "debug"))
	s.awaitRounds(ctx, 1)
	return s
}

// fill starts a database on a node, and returns the directory of its socket.
func (s *protected) fill(ctx context.Context, n *node, spec v1.VolumeSpec) string {
	check(n.importImage(ctx, ".build/notes.tar"))
	socket := filepath.Join(filepath.Dir(n.host.DataDir), "pg") // paths of sockets are short
	check(os.Symlink(n.database(ctx, spec), socket), await(ctx, 100*time.Millisecond, func() error {
		_, err := s.run(ctx, socket, "--initialize", "--quiet", "--fillfactor", "10", "--scale", fmt.Sprint(s.scale), "postgres")
		return err
	}))
	// Tables are then written all the time, as when the buffers have filled up.
	s.query(ctx, socket, "alter system set checkpoint_timeout = 30;\nselect pg_reload_conf();\ncheckpoint")
	return socket
}

func (s *protected) query(ctx context.Context, socket, sql string) {
	script := filepath.Join(s.root, "script.sql")
	check(os.WriteFile(script, []byte(sql), 0o600))
	must(s.run(ctx, socket, "--no-vacuum", "--transactions", "1", "--file", script, "postgres"))
}

// trickle updates four random rows a second.
func (s *protected) trickle(ctx context.Context) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	ended := make(chan error, 1)
	go func() {
		_, err := s.run(ctx, s.socket, "--rate", "4", "--time", "86400", "--no-vacuum", "--builtin", "simple-update", "postgres")
		if ctx.Err() != nil {
			err = nil
		}
		ended <- err
	}()
	return func() {
		cancel()
		check(<-ended)
	}
}

// copyRound is what the standby has logged about a round.
type copyRound struct {
	end         time.Time
	took, pause time.Duration
	sent        float64
}

var copyLine = regexp.MustCompile(`time=(\S+) .*"copied a volume".* sent=(\d+) pause=(\S+) took=(\S+)`)

func (s *protected) rounds() (all []copyRound) {
	log := must(os.ReadFile(filepath.Join(filepath.Dir(s.standby.host.DataDir), "log")))
	for _, m := range copyLine.FindAllStringSubmatch(string(log), -1) {
		all = append(all, copyRound{end: must(time.Parse(time.RFC3339, m[1])), sent: must(strconv.ParseFloat(m[2], 64)),
			pause: must(time.ParseDuration(m[3])), took: must(time.ParseDuration(m[4]))})
	}
	return all
}

func (s *protected) awaitRounds(ctx context.Context, n int) {
	ctx, cancel := context.WithTimeout(ctx, 10*patience)
	defer cancel()
	for goal := len(s.rounds()) + n; len(s.rounds()) < goal; sleep(ctx, 100*time.Millisecond) {
		check(ctx.Err())
	}
}

// settle waits until the standby has all that was written.
func (s *protected) settle(ctx context.Context) {
	s.query(ctx, s.socket, "checkpoint")
	s.awaitRounds(ctx, 2)
}

// roundSeries sums up consecutive rounds.
type roundSeries struct {
	times, pauses, ages samples
	sent                float64
}

func (s *protected) roundsFrom(first int) (series roundSeries) {
	all := s.rounds()
	for i, r := range all[first:] {
		last := all[first+i-1]
		series.times, series.pauses = append(series.times, r.took), append(series.pauses, r.pause)
		series.ages = append(series.ages, r.end.Sub(last.end)+last.took)
		series.sent += r.sent
	}
	return series
}

// measureRounds measures the rounds after an event, while both nodes reach their pools at the speed of a card.
// It is called between two rounds, and returns the median time of one.
func (s *protected) measureRounds(ctx context.Context, stage string, event func()) time.Duration {
	pool := func(n *node) string { return volumes.PoolOf(n.host.DataDir).Content() }
	source, replica := pool(s.primary), pool(s.standby)
	first, read, written := len(s.rounds()), sectorsReadAt(source), sectorsWrittenAt(replica)
	uncache(source)
	event()
	for _, n := range []*node{s.primary, s.standby} {
		end := must(n.host.Throttle(n.pid, pool(n), 40e6, 1000))
		defer func() { check(end()) }()
	}
	var reads []float64 // in MB
	for range s.b.rounds(2, 1) * roundsPerCheckpoint {
		uncache(source)
		uncache(replica)
		s.awaitRounds(ctx, 1)
		now := sectorsReadAt(source)
		reads, read = append(reads, (now-read)*512/1e6), now
	}
	written = (sectorsWrittenAt(replica) - written) * 512
	rounds := s.roundsFrom(first)
	sent := rounds.sent / 1e6 / float64(len(rounds.times))
	s.b.report.add(
		row{Name: fmt.Sprintf("a round of %.1f GB, %s", float64(s.scale)*bytesPerScale/1e9, stage), Unit: "ms",
			Value: milliseconds(rounds.times.median()), Samples: len(rounds.times), Note: fmt.Sprintf("sends %.2f MB", sent)},
		row{Name: "  most read from the primary's device", Value: slices.Max(reads), Unit: "MB", Max: 10*sent + 16, Hard: true,
			Note: fmt.Sprintf("median %.1f MB; with the database's own reads, and nothing cached", median(reads))},
		row{Name: "  written to the standby's device", Value: written / rounds.sent, Unit: "x", Max: 10, Hard: true},
		row{Name: "  longest pause", Value: milliseconds(slices.Max(rounds.pauses)), Unit: "ms", Max: 300},
		row{Name: "  greatest age of the copy", Value: slices.Max(rounds.ages).Seconds(), Unit: "s", Max: 30})
	return rounds.times.median()
}

// uncache drops the files below a directory from the page cache, which on a large machine would hide reads.
func uncache(dir string) {
	_ = filepath.WalkDir(dir+"/", func(path string, e fs.DirEntry, err error) error {
		if err == nil && e.Type().IsRegular() {
			if f, err := os.Open(path); err == nil { // or else it is gone
				check(unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED), f.Close())
			}
		}
		return nil
	})
}
