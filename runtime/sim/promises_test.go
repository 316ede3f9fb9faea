package sim

import (
	"maps"
	"strings"
	"sync"
	"testing"
	"time"
)

// TestPromises draws applications from all features, lets causes of all kinds hit them, and checks the promises of
// warrenctl help concepts on the simulated machines.
func TestPromises(t *testing.T) {
	var mu sync.Mutex
	drawn := newCoverage()
	each(t, func(seed uint64) error {
		for _, p := range drawPlots(seed) {
			s := newStory(p)
			s.live()
			mu.Lock()
			maps.Copy(drawn.hits, s.drawn.hits)
			maps.Copy(drawn.features, s.drawn.features)
			maps.Copy(drawn.causes, s.drawn.causes)
			mu.Unlock()
			if err := s.verdict(); err != nil {
				return err
			}
		}
		return nil
	})
	if from, to := seeds(t); from == 1 && to > seedsForAllPairs && !t.Failed() {
		checkCoverage(t, drawn)
	}
}

// checkCoverage demands that each cause has hit each feature. Of the other pairs a few may be missing: a cause may find
// its target down, and a third feature may exclude a partner.
func checkCoverage(t *testing.T, drawn coverage) {
	t.Logf("%d pairs of a feature and a cause were drawn", len(drawn.hits))
	if missing := drawn.missingHits(); len(missing) > 0 {
		t.Errorf("never drawn:\n%s", strings.Join(missing, "\n"))
	}
	check := func(of string, count int, missing []pair) {
		report := t.Logf
		if len(missing) > count/20 {
			report = t.Errorf
		}
		report("%d pairs of %s were drawn, and %d never: %q", count, of, len(missing), missing)
	}
	check("features", len(drawn.features), drawn.missingFeatures())
	check("causes", len(drawn.causes), drawn.missingCauses())
}

// live tells the story: the first release, the scenes, and then what has to be possible after any of them.
func (s *story) live() {
	s.begin()
	for _, sc := range s.scenes {
		s.play(sc)
		if s.chance(750) { // the next one comes in the middle of this one
			s.pass(s.upTo([]time.Duration{10 * time.Second, time.Minute}[s.rng.IntN(2)]))
		} else {
			s.underWay = nil
			s.awaitQuiet(s.upTo(quietTime + time.Minute))
		}
	}
	s.awaitQuiet(quietTime + time.Minute)
	if s.chance(400) {
		s.checkColdStart()
	}
	s.checkWayForward()
}

// play lets a cause happen as soon as its target runs.
func (s *story) play(sc scene) {
	a := s.apps[sc.target]
	canBeHit := func() bool { return s.managers.quorate() && len(s.running(a)) > 0 }
	if !s.await(3*time.Minute, canBeHit) {
		s.tell("%s does not run, so it gets a good version", a.name)
		s.underWay = nil
		s.awaitQuiet(0)
		s.release(s.next(a, ""))
		s.await(5*time.Minute, canBeHit)
	}
	if !canBeHit() {
		return
	}
	s.noteDrawn(sc.cause, s.running(a)[0].features)
	s.tell("== %s hits %s", sc.name, a.name)
	s.lastEvent = s.now
	s.played++
	if a.wanted.features.has("update lock") && s.chance(500) {
		s.beginSales(a)
	}
	sc.happen(s, a)
}

// noteDrawn records the pairs that meet as a cause hits a process.
func (s *story) noteDrawn(c *cause, fs features) {
	for i, f := range fs {
		s.drawn.hits[pair{f.Name, c.name}] = true
		for _, other := range fs[:i] {
			s.drawn.features[pairOf(f.Name, other.Name)] = true
		}
	}
	if len(s.lasting) == 0 && s.now.Sub(s.lastEvent) > time.Minute {
		s.underWay = nil
	}
	for _, earlier := range s.underWay {
		if earlier != c {
			s.drawn.causes[pairOf(c.name, earlier.name)] = true
		}
	}
	s.underWay = append(s.underWay, c)
}

// TestCrossings keeps the crossings in which TestPromises has found faults, whatever its seeds draw later.
func TestCrossings(t *testing.T) {
	for _, c := range []struct{ features, causes string }{
		{"stop first, by apply", "drain, forced drain, cut as a task arrives"},
		{"stop first, by apply, keep on node loss", "cut, task deleted, cut, task deleted"},
		{"API socket, by apply", "update, drain"},
		{"compose poller, by apply", "drain, cordon"},
		{"compose poller, by git", "drain, drain, cordon, drain"},
		{"slow migration, volume, by git", "update, cordon"},
		{"slow migration, by kiosk", "bad neighbour in the release"},
		{"shared secret, by git", "override, update, override, suspension"},
		{"namespaces of another service, volume, by bundle", "volume move, volume move"},
		{"saves at its stop, by apply", "cut, cut, drain"},
		{"update lock, automatic failover, by git", "reboot window, drain"},
		{"update lock, namespaces of another service, by kiosk", "owner updated, drain, mode changed"},
		{"update lock, volume, by apply", "volume backup, failover turned on, volume reset"},
		{"update lock, start first, by apply", "rebalancing, rebalancing"},
		{"migration job, volume, by git", "update, rename, rollout undo, rename"},
		{"stop first, automatic failover, by apply", "revert, volume promote"},
		{"migration job, by apply", "trial decided, update"},
		{"migration job, cron job, by git", "reboot window, update"},
		{"cron job on the volume, by apply", "dead node, disk fault, volume promote"},
		{"migration on the volume, by git", "update, volume promote"},
		{"second volume, automatic failover, by apply", "dead node, mesh cut, volume promote"},
		{"host path, standby, by git", "drain, pruning"},
		{"second volume, standby, by git", "volume move, volume promote, bad update"},
	} {
		t.Run(c.features, func(t *testing.T) {
			for seed := range uint64(12) { // some faults show with only one seed in four
				fs, _ := features(nil).with(strings.Split(c.features, ", ")...)
				p := plot{seed: seed, way: fs.ways()[0], applications: []features{fs, nil, nil}}
				for name := range strings.SplitSeq(c.causes, ", ") {
					p.scenes = append(p.scenes, scene{causeNamed(name), 0})
				}
				s := newStory(p)
				s.live()
				must(t, s.verdict())
			}
		})
	}
}
