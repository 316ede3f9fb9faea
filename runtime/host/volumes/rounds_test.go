package volumes

import (
	"context"
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"warren.io/warren/runtime/host"
)

var setIDs = []string{"db-7", "wal-8"}

// counter is a task that has put the next number into both volumes whenever it is frozen.
type counter struct {
	noTasks
	on     *machine
	number atomic.Int64
}

func (c *counter) count() (err error) {
	text := fmt.Sprint(c.number.Add(1))
	for _, id := range setIDs {
		err = errors.Join(err, write(text)(c.on.path(id)))
	}
	return err
}

func (c *counter) WhileFrozen(ctx context.Context, _ []string, work func(context.Context) error) (time.Duration, error) {
	if err := c.count(); err != nil {
		return 0, err
	}
	return 0, work(ctx)
}

// setPair is a primary with the volumes db and wal, and their standby.
type setPair struct {
	n1, n2 *machine
	task   *counter
}

func newSetPair(t *testing.T) *setPair {
	mesh := new(sync.Map)
	p := &setPair{n1: &machine{t: t, name: "n1", dataDir: t.TempDir(), mesh: mesh}, n2: &machine{t: t, name: "n2", dataDir: t.TempDir(), mesh: mesh}}
	p.n1.start()
	p.n2.start()
	p.task = &counter{on: p.n1}
	p.n1.Snapshots(p.task)
	for _, v := range p.n1.setViews(setLayout, 0, "") {
		v.Made = false
		if _, err := p.n1.Provide(v, write("0")); err != nil {
			t.Fatal(err)
		}
	}
	p.n1.awaitSet(p.n1.setViews(setLayout, 0, ""), isMade)
	return p
}

var setLayout = layout{primary: "n1", standby: "n2", turn: 10}

func (m *machine) setViews(l layout, turn int64, step host.MoveStep) []host.Volume {
	db := m.view(l, turn, step)
	db.Standby.Set = "db,wal"
	wal := db
	wal.Name, wal.UID = "wal", 8
	return []host.Volume{db, wal}
}

// awaitSet waits for a state of all volumes.
func (m *machine) awaitSet(views []host.Volume, done func(host.VolumeState) bool) []host.VolumeState {
	m.t.Helper()
	for {
		states := m.ReconcileVolumes(m.t.Context(), views)
		if !slices.ContainsFunc(states, func(s host.VolumeState) bool { return !done(s) }) {
			return states
		}
		select {
		case <-m.poked:
		case <-time.After(time.Minute):
			m.t.Fatalf("states = %+v, report = %+v", states, states[0].Standby)
		}
	}
}

// restart waits for all rounds.
func (m *machine) restart() {
	m.stop()
	m.snapshots.Load().store.custodian.lock(setIDs...)()
	m.start()
}

// wantOneInstant checks the directories with a prefix, and returns their number.
func (m *machine) wantOneInstant(prefix string) string {
	m.t.Helper()
	number := read(m.t, filepath.Join(m.dir, prefix+"db-7", contentDir))
	m.expect(prefix+"wal-8", number)
	return number
}

func inOneSet(s []host.VolumeState) bool {
	return s[0].Standby.Copy.Set != 0 && s[0].Standby.Copy.Set == s[1].Standby.Copy.Set
}

func hasFailed(s host.VolumeState) bool { return s.Standby.Copy.Message != "" }

// intercept puts something between the connections to a machine and its store.
func (m *machine) intercept(wrap func(net.Conn) net.Conn) {
	serve, _ := m.mesh.Load(m.name)
	m.mesh.Store(m.name, func(node string, conn net.Conn) { serve.(func(string, net.Conn))(node, wrap(conn)) })
}

// cutConn breaks at one of its writes.
type cutConn struct {
	net.Conn
	writesLeft int
}

func (c *cutConn) Write(b []byte) (int, error) {
	if c.writesLeft--; c.writesLeft < 0 {
		return 0, errors.Join(net.ErrClosed, c.Close())
	}
	return c.Conn.Write(b)
}

func TestSetStaysAtOneInstantWhenALinkIsCut(t *testing.T) {
	p := newSetPair(t)
	n2, views := p.n2, p.n2.setViews(setLayout, 0, host.MoveFollow)
	first := n2.awaitSet(views, isOnTime)
	serve, _ := p.n1.mesh.Load("n1")
	for cut := range 8 { // the offer, the greeting, the blocks and the last reply, of each volume
		var connections atomic.Int64
		p.n1.mesh.Store("n1", serve)
		p.n1.intercept(func(conn net.Conn) net.Conn {
			if int(connections.Add(1))%2 == cut%2 {
				return &cutConn{conn, cut / 2}
			}
			return conn
		})
		if err := p.task.count(); err != nil {
			t.Fatal(err)
		}
		n2.restart()
		n2.awaitSet(views, hasFailed)
		n2.restart()
		for _, id := range setIDs {
			if _, err := n2.replica(id).Recover(t.Context()); err != nil {
				t.Fatal(err)
			}
		}
		n2.wantOneInstant(incomingPrefix)
	}
	p.n1.stop()
	last := n2.awaitSet(n2.setViews(setLayout, 15, host.MovePromote), isDone)
	if !inOneSet(last) || last[0].Standby.Copy.Set != first[0].Standby.Copy.Set {
		t.Errorf("the set was %+v, and is %+v and %+v", first[0].Standby.Copy, last[0].Standby.Copy, last[1].Standby.Copy)
	}
	n2.awaitSet(n2.setViews(layout{primary: "n2", standby: "n1", turn: 20, failover: 15}, 16, ""), isMade)
	n2.wantOneInstant("")
}

func TestCopiesOfSeparateRoundsAreNoSet(t *testing.T) {
	p := newSetPair(t)
	n2, views := p.n2, p.n2.setViews(setLayout, 0, host.MoveFollow)
	n2.awaitSet(views, isOnTime)
	if err := p.task.count(); err != nil {
		t.Fatal(err)
	}
	n2.restart()
	n2.awaitSet(views[:1], isOnTime)
	n2.restart()
	link, _ := p.n1.mesh.LoadAndDelete("n1")
	if inOneSet(n2.awaitSet(views, hasFailed)) {
		t.Error("the copies count as one instant")
	}
	p.n1.mesh.Store("n1", link)
	n2.restart()
	if !inOneSet(n2.awaitSet(views, isOnTime)) {
		t.Error("the next round has not made them a set")
	}
	n2.wantOneInstant(incomingPrefix)
}

func TestPrimaryWithoutSetsIsServed(t *testing.T) {
	p := newSetPair(t)
	p.n1.mesh.Store("n1", func(node string, conn net.Conn) { // as the last release does
		defer conn.Close()
		if m, err := readMessage(conn, 0); err == nil {
			p.n1.standbys.sendCopy(t.Context(), node, message{Verb: m.Verb, Data: m.Data, Request: m.Request}, conn)
		}
	})
	p.n1.Snapshots(noTasks{})
	if inOneSet(p.n2.awaitSet(p.n2.setViews(setLayout, 0, host.MoveFollow), isOnTime)) {
		t.Error("copies of two pauses count as one instant")
	}
}

func TestSetCanFailBackAfterASwitchover(t *testing.T) {
	p := newSetPair(t)
	n1, n2 := p.n1, p.n2
	n2.awaitSet(n2.setViews(setLayout, 0, host.MoveFollow), isOnTime)
	if err := p.task.count(); err != nil {
		t.Fatal(err)
	}
	n1.Snapshots(noTasks{})
	n1.awaitSet(n1.setViews(setLayout, 1, host.MoveFreeze), func(s host.VolumeState) bool { return s.Still == 1 })
	views := n2.setViews(setLayout, 1, host.MoveFinish)
	views[1].Move = host.MoveFetch
	if s := n2.awaitSet(views, func(s host.VolumeState) bool { return s.Near }); s[0].Done {
		t.Error("one copy is sealed before the last round of the other")
	}
	n2.awaitSet(n2.setViews(setLayout, 1, host.MoveFinish), isDone)
	l := layout{primary: "n2", standby: "n1", turn: 20}
	n2.awaitSet(n2.setViews(l, 2, ""), isMade)
	if got, want := n2.wantOneInstant(""), fmt.Sprint(p.task.number.Load()); got != want {
		t.Errorf("the new node has number %s, want %s", got, want)
	}
	n2.stop()
	if !inOneSet(n1.awaitSet(n1.setViews(l, 15, host.MovePromote), isDone)) {
		t.Error("the data that was handed over does not count as one instant")
	}
}

func TestCopiesOfASetAreKeptTogether(t *testing.T) {
	p := newSetPair(t)
	n2, views := p.n2, p.n2.setViews(setLayout, 0, host.MoveFollow)
	n2.awaitSet(views, isOnTime)
	number := n2.wantOneInstant(incomingPrefix)
	n2.restart()
	p.n1.stop()
	views[1].Standby.Turn, views[1].Standby.Failover = 20, 15 // a backup has taken the place of its lost data
	n2.awaitSet(views, hasFailed)
	n2.expect("kept/wal-diverged-15", number)
	n2.expect("kept/db-diverged-1", number)
}
