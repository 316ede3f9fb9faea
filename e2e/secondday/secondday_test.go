//go:build e2e

package secondday

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"warren.io/warren/e2e/harness"
)

// TestSecondDay runs two short days, which together have each step but the longSteps.
func TestSecondDay(t *testing.T) {
	seeds := []int{2, 3}
	if os.Getenv("SEED") != "" || os.Getenv("ONLY") != "" {
		seeds = []int{fromEnv(t, "SEED", 2)}
	}
	for _, seed := range seeds {
		t.Run(strconv.Itoa(seed), func(t *testing.T) {
			t.Parallel()
			runDay(t, steps, seed, fromEnv(t, "STEPS", (len(steps)+1)/2))
		})
	}
}

// TestLongSecondDay runs a day that nobody has seen yet. STEPS=200 makes it a soak.
func TestLongSecondDay(t *testing.T) {
	runDay(t, slices.Concat(steps, longSteps), fromEnv(t, "SEED", rand.IntN(1e6)), fromEnv(t, "STEPS", 8))
}

// TestLostNodeHadKeptSlot loses a node with the kept data of a slot that is not in use. That slot later starts empty.
func TestLostNodeHadKeptSlot(t *testing.T) {
	hasSlots := func(a *app) bool { return a.storage == slotVolumes && a.way == &byFile }
	runDay(t, []step{{"lose-kept-slot", hasSlots, func(d *day, a *app) {
		scaleTo := func(replicas int) {
			a.replicas = replicas
			d.deliver(a)
			d.settle(a)
		}
		scaleTo(2)
		if s := a.slots[2]; s.node != "w" {
			d.moveTo(a, s, "w")
		}
		scaleTo(1)
		d.prune(a)
		d.bringBack(a)
		d.settle(a)
		d.Await("only the first slot has a volume", func() bool { return len(d.slotsWithVolume(a)) == 1 })
		loseNode(d, a)
		scaleTo(2)
	}}}, 0, 1)
}

func fromEnv(t *testing.T, name string, otherwise int) int {
	t.Helper()
	text := os.Getenv(name)
	if text == "" {
		return otherwise
	}
	n, err := strconv.Atoi(text)
	if err != nil {
		t.Fatalf("%s: %v", name, err)
	}
	return n
}

func runDay(t *testing.T, steps []step, seed, count int) {
	only, err := regexp.Compile(os.Getenv("ONLY"))
	if err != nil {
		t.Fatalf("ONLY: %v", err)
	}
	d := &day{site: newSite(t), apps: newApps(), rand: rand.New(rand.NewPCG(uint64(seed), 1))}
	t.Cleanup(func() {
		if t.Failed() {
			test, _, _ := strings.Cut(t.Name(), "/")
			t.Logf("commands:\n%s\nto repeat them: SEED=%d STEPS=%d ONLY='%s' make test-e2e RUN='%s$'",
				strings.Join(d.journal, "\n"), seed, max(d.number, 1), only, test)
		}
	})
	turns := d.plan(steps, seed, count, only)
	if slices.ContainsFunc(turns, func(x turn) bool { return x.client != current }) {
		d.clients[last] = filepath.Join(harness.LastRelease(t), "warrenctl")
	}
	d.open()
	d.openDoor()
	d.openOffice()
	for i, x := range turns {
		began := time.Now()
		d.number = i + 1
		d.take(x)
		t.Logf("step %d: %s (%.1fs)", d.number, x, time.Since(began).Seconds())
	}
}

// day is a site with its model.
type day struct {
	*site
	apps   []*app
	door   *door
	rand   *rand.Rand // for choices within steps
	number int        // of the current step
}

// turn is a step for an app, taken with the warrenctl of a release.
type turn struct {
	step   *step
	app    *app
	client release
}

func (x turn) String() string { return fmt.Sprintf("%s/%s/%s", x.step.name, x.app.name, x.client) }

// plan deals the steps like cards, so that even a short day has many different ones. An odd seed deals those of the even seed before it
// from the bottom. Each step goes to one of the apps that have had the fewest.
func (d *day) plan(steps []step, seed, count int, only *regexp.Regexp) (turns []turn) {
	shuffle, choose := rand.New(rand.NewPCG(uint64(seed/2), 2)), rand.New(rand.NewPCG(uint64(seed), 3))
	had := map[*app]int{}
	for len(turns) < count {
		deck, before := shuffle.Perm(len(steps)), len(turns)
		if seed%2 == 1 {
			slices.Reverse(deck)
		}
		for _, i := range deck {
			all := d.turnsOf(&steps[i], only)
			if len(all) == 0 {
				continue
			}
			fewest := had[slices.MinFunc(all, func(a, b turn) int { return had[a.app] - had[b.app] }).app]
			all = slices.DeleteFunc(all, func(x turn) bool { return had[x.app] > fewest+1 })
			x := all[choose.IntN(len(all))]
			had[x.app]++
			turns = append(turns, x)
		}
		if len(turns) == before {
			d.T.Fatalf("no step matches %s", only)
		}
	}
	return turns[:count]
}

// turnsOf returns the ways to take a step.
func (d *day) turnsOf(s *step, only *regexp.Regexp) (all []turn) {
	for _, a := range d.apps {
		for _, client := range []release{current, current, last} {
			x := turn{s, a, client}
			if (s.fits == nil || s.fits(a)) && only.MatchString(x.String()) {
				all = append(all, x)
			}
		}
	}
	return all
}

// take takes a step and checks what must hold after it.
func (d *day) take(x turn) {
	a := x.app
	d.note("step %d: %s", d.number, x)
	if a.rows == nil {
		d.install(a)
	}
	a.rows.busy.Store(true)
	defer a.rows.busy.Store(false)
	d.awaitNewRow(a)

	d.client = x.client
	// The last release makes another template of Kubernetes manifests. That update is no part of the step.
	if a.way.kubernetes && x.client == last {
		d.deliver(a)
		d.settle(a)
		d.awaitNewRow(a)
	}
	began := time.Now()
	x.step.run(d, a)
	d.client = current

	for _, b := range d.installed() {
		d.settle(b)
		d.awaitStandbys(b)
	}
	d.note("the unchanged manifest")
	d.deliver(a)
	d.settle(a)
	d.checkWhy(a)
	d.checkDoor(a, began)
}

// install runs an app for the first time.
func (d *day) install(a *app) {
	a.rows = startClient(d.T, d.manager.Host, a)
	if a.way.prepare != nil {
		a.way.prepare(d, a)
	}
	d.deliver(a)
	d.settle(a)
	d.route(a)
	d.startWitness(a)
	d.Await("why calls "+a.service()+" healthy", func() bool { return healthy(d.why(a)) }) // or checkWhy would check nothing
}

func (d *day) installed() []*app {
	return slices.DeleteFunc(slices.Clone(d.apps), func(a *app) bool { return a.rows == nil })
}
