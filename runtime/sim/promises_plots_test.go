package sim

import (
	"fmt"
	"math/big"
	"math/rand/v2"
	"slices"
)

// seedsForAllPairs is the number of seeds that are due for every pair of features and causes.
const seedsForAllPairs = 1000

// pair is two things that have met: a feature and a cause that has hit it, two features of a process that was hit, or
// two causes of which one has come in the middle of the other.
type pair struct{ a, b string }

// pairOf returns the pair of two features or two causes, which has no order.
func pairOf(a, b string) pair { return pair{min(a, b), max(a, b)} }

// coverage has the pairs that were drawn.
type coverage struct{ hits, features, causes map[pair]bool }

func newCoverage() coverage {
	return coverage{map[pair]bool{}, map[pair]bool{}, map[pair]bool{}}
}

// missingHits returns a line for each cause with the features that it could have met, and has not.
func (drawn coverage) missingHits() (lines []string) {
	for _, c := range causes {
		var missed features
		for _, f := range allFeatures() {
			if drawn.hits[pair{f.Name, c.name}] {
				continue
			}
			if _, isPossible := c.prepare(nil, f.Name); isPossible {
				missed = append(missed, f)
			}
		}
		if len(missed) > 0 {
			lines = append(lines, fmt.Sprintf("  %s: %s", c.name, missed))
		}
	}
	return lines
}

// missingFeatures returns the pairs of features that go together, and were never hit together.
func (drawn coverage) missingFeatures() (missing []pair) {
	for i, a := range allFeatures() {
		for _, b := range allFeatures()[:i] {
			if p := pairOf(a.Name, b.Name); !drawn.features[p] {
				if _, isPossible := features(nil).with(a.Name, b.Name); isPossible {
					missing = append(missing, p)
				}
			}
		}
	}
	return missing
}

// missingCauses returns the pairs of causes that can hit one site, and never did so at once.
func (drawn coverage) missingCauses() (missing []pair) {
	for i, a := range causes {
		for _, b := range causes[:i] {
			site := plot{applications: make([]features, 2)}
			if p := pairOf(a.name, b.name); !drawn.causes[p] && site.add(a, 0) && site.add(b, 1) {
				missing = append(missing, p)
			}
		}
	}
	return missing
}

// plot is what a seed has drawn before the story begins.
type plot struct {
	seed         uint64
	way          string
	applications []features
	scenes       []scene
}

// scene is a cause, and the number of the application that it hits.
type scene struct {
	*cause
	target int
}

// due is what a seed has to cross.
type due struct {
	feature string
	// partners are the features that it meets, and causes hit it one after the other.
	partners []string
	causes   []*cause
}

// dueFor steers the seeds, since pure chance would need far more of them to meet the rare pairs. A feature has every
// nth seed. In those it meets half of the other features, and the other half meets it in their seeds. It also goes
// through all causes, in strides of its own, so that each cause follows each other one for some feature.
func dueFor(seed uint64) (d due) {
	all := allFeatures()
	rounds, number, round := seedsForAllPairs/len(all), int(seed)%len(all), int(seed)/len(all)
	d.feature = all[number].Name
	partners := (len(all)/2 + rounds - 1) / rounds
	for i := range partners {
		d.partners = append(d.partners, all[(number+1+round*partners+i)%len(all)].Name)
	}
	cycle := len(causes) // only in a prime number of places does every stride reach all of them
	for !big.NewInt(int64(cycle)).ProbablyPrime(0) {
		cycle++
	}
	count, stride := (cycle+rounds-1)/rounds, 1+number%(cycle-1)
	for i := range count + 1 { // the last one is also the first of the next round
		if at := ((round*count+i)*stride + 7*number) % cycle; at < len(causes) {
			d.causes = append(d.causes, causes[at])
		}
	}
	return d
}

// drawPlots draws the stories of a seed. Causes that exclude each other, as a trial and a window do, take a second story.
func drawPlots(seed uint64) (plots []plot) {
	d := dueFor(seed)
	isImpossible := func(c *cause) bool {
		_, isPossible := c.prepare(nil, d.feature)
		return !isPossible
	}
	for range d.causes {
		var p plot
		p, d = drawPlot(seed, d)
		plots = append(plots, p)
		if d.causes = slices.DeleteFunc(d.causes, isImpossible); len(d.causes) == 0 {
			break
		}
	}
	return plots
}

// drawPlot draws a story with what is due, and returns what did not fit in. The rest is chance.
func drawPlot(seed uint64, d due) (p plot, left due) {
	const applications, moreFeatures = 3, 4
	r := random{rand.New(rand.NewPCG(seed, 2))}
	all := allFeatures()
	p, left = plot{seed: seed, applications: make([]features, applications)}, due{feature: d.feature}
	targets := r.rng.Perm(applications)
	for _, c := range d.causes {
		// Causes cross best in one application. What the feature excludes may still hit its neighbour.
		if !slices.ContainsFunc(targets, func(target int) bool { return p.add(c, target, d.feature) }) {
			left.causes = append(left.causes, c)
			p.add(c, targets[applications-1])
		}
	}
	for _, partner := range d.partners {
		if !slices.ContainsFunc(targets, func(target int) bool { return p.equip(target, d.feature, partner) }) {
			left.partners = append(left.partners, partner)
		}
	}
	for _, target := range targets {
		isSpared := !slices.ContainsFunc(p.scenes, func(sc scene) bool { return sc.target == target })
		if isSpared && len(p.applications[target]) > 0 && !p.add(causes[r.rng.IntN(len(causes))], target) {
			p.add(causeNamed("update"), target)
		}
	}
	ways := slices.Concat(p.applications...).ways()
	p.way = ways[r.rng.IntN(len(ways))]
	for i := range p.applications {
		p.equip(i, "by "+p.way)
		if r.chance(350) { // without work to cut short, few signals could be wrong
			p.equip(i, []string{"update lock", "update lock", "cron job", "migration job"}[r.rng.IntN(4)])
		}
		for range 1 + r.rng.IntN(moreFeatures) {
			p.equip(i, all[r.rng.IntN(len(all))].Name)
		}
	}
	return p, left
}

// equip gives an application more features, and reports whether that is possible.
func (p *plot) equip(target int, names ...string) bool {
	fs, ok := p.applications[target].with(names...)
	return ok && p.set(target, fs)
}

// add adds a scene, and gives its target what the cause needs and some more features. It reports whether that is possible.
func (p *plot) add(c *cause, target int, more ...string) bool {
	fs, ok := c.prepare(p.applications[target], more...)
	if !ok || !p.set(target, fs) {
		return false
	}
	p.scenes = append(p.scenes, scene{c, target})
	return true
}

// set replaces the features of an application, unless that leaves the site no way in.
func (p *plot) set(target int, fs features) bool {
	hasWay := len(slices.Concat(slices.Concat(p.applications...), fs).ways()) > 0
	if hasWay {
		p.applications[target] = fs
	}
	return hasWay
}
