package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"time"

	"github.com/prometheus/procfs"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/testbed"
)

// With a fill factor of 10, each unit of pgbench's scale takes about so many bytes.
const bytesPerScale = 135e6

// measureStandby measures what it costs to keep a standby of PostgreSQL in a pool, at two sizes.
func measureStandby(ctx context.Context, b *bench) {
	must(output(exec.CommandContext(ctx, "hack/notes-image")))
	var times [][]time.Duration // by size and stage
	stages := []string{"new", "aged", "after a restart"}
	for _, scale := range []int{b.rounds(4, 1), b.rounds(38, 4)} {
		check(b.run(ctx, func(ctx context.Context, b *bench) {
			s := b.protect(ctx, scale)
			fresh := s.trickle(ctx, stages[0])
			s.update(ctx, "--client", "4", "--transactions", fmt.Sprint(b.rounds(5000, 100)*40/4))
			aged := s.trickle(ctx, stages[1])
			check(s.primary.host.Kill(testbed.Warren))
			s.primary = must(b.restart(ctx, s.primary))
			times = append(times, []time.Duration{fresh, aged, s.measureRounds(ctx, stages[2])})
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
	s, bed := b.protect(ctx, scale), b.network()
	pooled := must(b.startWarren(ctx, must(bed.AddHost("pool")), "run", "--node-name", "pool", "--volume-pool", poolFor(scale)))
	others := []string{s.fill(ctx, pooled), s.fill(ctx, b.startNode(ctx, bed, "plain"))}
	ratios := make([][]float64, len(others))
	for range b.rounds(3, 1) {
		ours := s.rate(ctx, s.socket, seconds)
		s.settle(ctx)
		for i, socket := range others {
			ratios[i] = append(ratios[i], ours/s.rate(ctx, socket, seconds))
			s.query(ctx, socket, "checkpoint")
		}
	}
	b.report.add(
		row{Name: "pgbench with a standby, beside a pool without one", Value: median(ratios[0]), Unit: "x", Min: 0.9,
			Samples: len(ratios[0]), Note: "the standby shares the processors and the disk"},
		row{Name: "the same beside plain ext4", Value: median(ratios[1]), Unit: "x", Samples: len(ratios[1])})
}

// protected is a database with a standby.
type protected struct {
	*postgres
	b                *bench
	primary, standby *node
	scale            int
	socket           string // its directory
}

func poolFor(scale int) string { return fmt.Sprint(scale*bytesPerScale*3/2 + 3<<30) }

func (b *bench) protect(ctx context.Context, scale int) *protected {
	bed := b.network()
	h := must(bed.AddHost("primary"))
	s := &protected{b: b, scale: scale, postgres: unpackPostgres(ctx, filepath.Dir(h.DataDir))}
	s.primary = must(b.startWarren(ctx, h, "run", "--node-name", h.Name, "--listen", apiOf(h), "--volume-pool", poolFor(scale)))
	s.socket = s.fill(ctx, s.primary)
	s.standby = b.join(ctx, bed, s.primary, "worker", "standby", "--volume-pool", poolFor(scale), "--log-level", "debug")
	v := meta.New[v1.Volume]("db")
	v.Spec.Standby.Every = meta.Duration(10 * time.Second)
	s.primary.put(ctx, v)
	s.awaitRounds(ctx, 1)
	return s
}

// fill starts a database on a node, and returns the directory of its socket.
func (s *protected) fill(ctx context.Context, n *node) string {
	check(n.importImage(ctx, ".build/notes.tar"))
	socket := filepath.Join(filepath.Dir(n.host.DataDir), "pg") // paths of sockets are short
	check(os.Symlink(n.database(ctx), socket), await(ctx, 100*time.Millisecond, func() error {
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

// update updates random rows.
func (s *protected) update(ctx context.Context, flags ...string) {
	must(s.run(ctx, s.socket, append(flags, "--no-vacuum", "--builtin", "simple-update", "postgres")...))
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

func (s *protected) trickle(ctx context.Context, stage string) time.Duration {
	s.settle(ctx)
	return s.measureRounds(ctx, stage)
}

// measureRounds makes four updates a second, while both nodes reach their pools at the speed of a card.
// It returns the median time of a round.
func (s *protected) measureRounds(ctx context.Context, stage string) time.Duration {
	pool := func(n *node) string { return filepath.Join(n.host.DataDir, "volumes") }
	for _, n := range []*node{s.primary, s.standby} {
		end := must(n.host.Throttle(n.pid, pool(n), 40e6, 1000))
		defer func() { check(end()) }()
	}
	counters := func() (read, written float64) {
		return float64(must(must(procfs.NewProc(s.primary.pid)).IO()).ReadBytes), 512 * sectorsWrittenAt(pool(s.standby))
	}
	first := len(s.rounds())
	readBefore, writtenBefore := counters()
	s.update(ctx, "--rate", "4", "--time", fmt.Sprint(s.b.rounds(55, 25)))
	s.awaitRounds(ctx, 1)
	read, written := counters()
	all := s.rounds()
	var times, pauses, ages samples
	var sent float64
	for i, r := range all[first:] {
		last := all[first+i-1]
		times, pauses, ages = append(times, r.took), append(pauses, r.pause), append(ages, r.end.Sub(last.end)+last.took)
		sent += r.sent
	}
	megabytes := func(sum float64) float64 { return sum / 1e6 / float64(len(times)) }
	s.b.report.add(
		row{Name: fmt.Sprintf("a round of %.1f GB, %s", float64(s.scale)*bytesPerScale/1e9, stage), Unit: "ms",
			Value: milliseconds(times.median()), Samples: len(times), Note: fmt.Sprintf("sends %.2f MB", megabytes(sent))},
		row{Name: "  read by the primary", Value: megabytes(read - readBefore), Unit: "MB", Max: 10*megabytes(sent) + 16, Hard: true},
		row{Name: "  written to the standby's device", Value: (written - writtenBefore) / sent, Unit: "x", Max: 10, Hard: true},
		row{Name: "  longest pause", Value: milliseconds(slices.Max(pauses)), Unit: "ms", Max: 300},
		row{Name: "  greatest age of the copy", Value: slices.Max(ages).Seconds(), Unit: "s", Max: 30})
	return times.median()
}
