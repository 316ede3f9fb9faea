package etcd

import (
	"errors"
	"path/filepath"
	"testing"

	"github.com/go-logr/logr"

	v1 "warren.io/warren/apis/v1"
)

// One of three makes a store of its own of what it has. The other two are a majority of the store before, and end as soon as they
// reach it, whether they come later or have been there all the time.
func TestRecoveryFencesTheMajority(t *testing.T) {
	c := newCluster(t, 3)
	c.put(c.nodes[0], "a")
	first, late := c.nodes[0], c.nodes[2]
	late.close()
	first.close()
	bare := Config{DataDir: first.config.DataDir, Name: "n0", Kinds: v1.Kinds, Log: logr.Discard()}
	all, rev, err := ReadOffline(t.Context(), bare, filepath.Join(t.TempDir(), "scratch"))
	if err != nil {
		t.Fatal(err)
	}
	c.start(late)
	c.put(late, "while the first is away") // they are a majority
	first.config.DataDir = filepath.Join(t.TempDir(), "etcd")
	bare.DataDir = first.config.DataDir
	if err := Restore(t.Context(), bare, all, rev+1000); err != nil {
		t.Fatal(err)
	}
	c.start(first)
	for _, n := range c.nodes[1:] {
		<-n.Done()
		if !errors.Is(n.Err(), ErrRecovered) {
			t.Errorf("%s ended with %v", n.config.Name, n.Err())
		}
	}
	c.put(first, "on")
	late.close()
	if err := late.open(); err == nil { // again with the store from before
		<-late.Done()
		if err = late.Err(); !errors.Is(err, ErrRecovered) {
			t.Errorf("it comes back and ends with %v", err)
		}
	}
	if len(first.Members.Known()) != 1 {
		t.Errorf("members of the recovered store: %v", first.Members.Known())
	}
}

// A member that joins a planted store gets all that was planted, which stands in no log.
func TestJoiningAPlantedStore(t *testing.T) {
	c := newCluster(t, 1)
	c.put(c.nodes[0], "a")
	all, rev, err := c.nodes[0].Store().List(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	first := c.member("n1")
	bare := first.config
	bare.Peer = PeerConfig{}
	if err := Restore(t.Context(), bare, all, rev+1000); err != nil {
		t.Fatal(err)
	}
	c.nodes[0].close()
	c.nodes = c.nodes[1:]
	c.start(first)
	next := c.member("n2")
	c.join(next)
	have, at, err := next.Local().List(t.Context())
	if err != nil || len(have) != len(all) || at < rev+1000 {
		t.Errorf("the new member has %d of %d objects at %d: %v", len(have), len(all), at, err)
	}
}
