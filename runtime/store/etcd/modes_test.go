package etcd

import (
	"context"
	"errors"
	"os"
	"sync/atomic"
	"testing"
	"time"

	"warren.io/warren/runtime/store"
)

// testModes never lets a learner vote.
type testModes struct {
	witness   bool
	preferred atomic.Value
}

func (m *testModes) IsWitness() bool                            { return m.witness }
func (m *testModes) IsPreferred(name string) bool               { return m.preferred.Load() == name }
func (*testModes) AwaitVote(ctx context.Context, _ store.Store) { <-ctx.Done() }

func TestWitnessLeadsUntilAnotherCan(t *testing.T) {
	c, modes := newCluster(t, 0), &testModes{witness: true}
	witness := c.member("witness")
	witness.config.Modes = modes
	c.start(witness)
	if witness.Leadership.yieldIfWitness(t.Context()) {
		t.Fatal("a witness without other members has given up the lead")
	}
	c.join(c.member("full"))
	if witness.Leadership.yieldIfWitness(t.Context()) {
		t.Fatal("the witness has given the lead to an unhealthy member")
	}
	modes.preferred.Store("full")
	eventually(t, "the full member leads", func() bool {
		witness.Leadership.yieldIfWitness(t.Context())
		return c.nodes[1].leads()
	})
}

func TestOffersBackOff(t *testing.T) {
	now := time.Now()
	o := offer{}.madeAt(now)
	for range 10 {
		now = o.next
		o = o.madeAt(now)
	}
	if got := o.next.Sub(now); got != maxOfferDelay {
		t.Errorf("delay after many attempts = %s, want %s", got, maxOfferDelay)
	}
	now = o.next.Add(2 * offerProbation)
	if got := o.madeAt(now).next.Sub(now); got != firstOfferDelay {
		t.Errorf("delay after a stable term = %s, want %s", got, firstOfferDelay)
	}
}

func newPair(t *testing.T) (c *cluster, first, standby *node) {
	c = newCluster(t, 1)
	standby = c.member("standby")
	standby.config.Modes = &testModes{}
	if err := c.tryJoin(standby, c.add(standby)); err != nil {
		t.Fatal(err)
	}
	<-standby.Ready()
	return c, c.nodes[0], standby
}

func TestStandbyFollowsWithoutAVote(t *testing.T) {
	c, first, standby := newPair(t)
	c.put(standby, "forwarded")
	first.close()
	eventually(t, "the standby misses its leader", func() bool { return standby.Leadership.LeaderlessFor() > 0 })
	if _, err := standby.Local().Get(t.Context(), service("forwarded").Key()); err != nil {
		t.Fatal(err)
	}
	standby.close()
	c.start(first)
	c.put(first, "alone")
	c.start(standby)
	c.has(standby, "alone")
	if standby.isAheadOfLeader() {
		t.Error("a standby that follows takes itself for diverged")
	}
	eventually(t, "the standby denies a takeover", func() bool {
		answered, err := first.Members.CheckSuperseded(t.Context())
		return answered && err == nil
	})
}

func TestStandbyAheadOfItsLeader(t *testing.T) {
	c, first, standby := newPair(t)
	first.close()
	old := first.config.DataDir + ".old"
	if err := os.CopyFS(old, os.DirFS(first.config.DataDir)); err != nil {
		t.Fatal(err)
	}
	c.start(first)
	for range 20 {
		c.put(first, "lost")
	}
	c.has(standby, "lost")
	standby.close()
	first.close()

	first.config.DataDir, standby.config.divergedAfter = old, 2*time.Second
	c.start(first)
	first.close() // the copy lacks a term, too
	c.start(first)
	c.start(standby)
	eventually(t, "the standby gives up its store", func() bool { return errors.Is(standby.Err(), ErrRecovered) })
	c.put(first, "unharmed")
}
