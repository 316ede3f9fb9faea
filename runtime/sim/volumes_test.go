package sim

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/fake"
	"warren.io/warren/runtime/store"
)

// writing watches who writes the volumes of a cluster.
type writing struct {
	w      *Cluster
	writes map[string][]string // volumes, by incarnation of a task on a machine
	last   map[string]int64    // what was written last, by ID of a volume
	gone   map[string]bool     // nodes that somebody removed, which may come back as they were
	uses   int
	moves  int
}

func watchWriters(w *Cluster) *writing {
	d := &writing{w: w, writes: map[string][]string{}, last: map[string]int64{}, gone: map[string]bool{}}
	for _, n := range w.nodes {
		n.machine.Behavior = func(t host.Task) fake.Behavior { d.begins(n, t); return fake.Behavior{} }
		fails := n.machine.StartFails
		n.machine.StartFails = func() bool { d.alone(); return fails() } // asked when a process is about to start
		n.machine.OnWrite = func(volume string, found int64) int64 { return d.wrote(n, volume, found) }
	}
	return d
}

// wrote: whoever writes finds what was written last, wherever that was.
func (d *writing) wrote(n *node, volume string, found int64) int64 {
	if found != d.last[volume] {
		d.w.fail("a task on %s finds write %d of volume %s, and the last one was %d", n.name, found, volume, d.last[volume])
	}
	d.uses++
	d.last[volume]++
	return d.last[volume]
}

// begins: nothing is started without its volumes.
func (d *writing) begins(n *node, t host.Task) {
	who := n.name + " " + fake.Incarnation(t.Name, t.UID)
	d.writes[who] = append(d.writes[who], t.Template.ExclusiveVolumes()...)
	for name, writes := range t.Template.Volumes() {
		if writes {
			d.writes[who] = append(d.writes[who], name)
		}
		if o, err := d.w.store.Get(context.Background(), meta.Key{Kind: "Volume", Name: name}); err == nil && t.Attempt > 0 {
			if of := o.(*v1.Volume).Spec.SlotOf; of != "" && !strings.HasSuffix(t.Name[:strings.LastIndexByte(t.Name, '-')], name[len(of):]) {
				d.w.fail("%s starts with volume %s, which is another slot's", t.Name, name)
			}
		}
	}
	if t.Attempt > 0 && len(t.Volumes) != len(t.Template.Volumes()) {
		d.w.fail("%s starts with %d of its volumes", t.Name, len(t.Volumes))
	}
}

// alone: a process that is about to start is the only one that writes its volumes, on any machine.
func (d *writing) alone() {
	writers := map[string]string{}
	for _, n := range d.w.nodes {
		_, notReady := n.machine.Observe(context.Background())
		for _, name := range n.machine.Names() {
			s, _ := n.machine.Container(name)
			isStarting := s.Phase == host.Creating && notReady == nil // a start that a power cut has ended begins anew
			isStopping := s.Phase == host.Stopping && s.PID != 0
			there := s.Phase == host.Running || isStarting || isStopping
			if !there {
				continue
			}
			who := n.name + " " + n.machine.Incarnation(name)
			for _, v := range d.writes[who] {
				if other := writers[v]; other != "" && other != who {
					d.w.fail("volume %s is written by %s and by %s", v, other, who)
				}
				writers[v] = who
			}
		}
	}
}

// TestVolumes: while nodes are lost, cut off and come back, no volume has two writers, and no task starts without its data or elsewhere. In
// the end each volume that a service wants is written.
func TestVolumes(t *testing.T) {
	from, to := seeds(t)
	uses, moves := 0, 0
	for seed := from; seed < to; seed++ {
		w := Random(seed)
		d := watchWriters(w)
		if err := d.live(3 * time.Minute); err != nil {
			t.Fatalf("%v\nagain: SEED=%d go test ./runtime/sim -run TestVolumes", err, seed)
		}
		uses, moves = uses+d.uses, moves+d.moves
	}
	if n := int(to - from); n > 1 && (uses < n*3 || moves < n/2) {
		t.Errorf("volumes were used only %d times, and moved %d times", uses, moves)
	}
}

func (d *writing) live(span time.Duration) error {
	w := d.w
	for _, name := range []string{"a", "b"} {
		w.mustCommit(store.Op{Verb: store.Put, Key: meta.Key{Kind: "Volume", Name: name}, Object: meta.New[v1.Volume](name), Guard: store.Any})
	}
	own := meta.New[v1.Volume]("own")
	own.Spec.PerSlot = true
	w.mustCommit(store.Op{Verb: store.Put, Key: own.Key(), Object: own, Guard: store.Any})
	w.chaos = true
	for end := w.now.Add(span); w.now.Before(end); {
		if w.chance(400) && w.managers.quorate() {
			d.act()
		} else {
			d.hurt()
		}
		if err := w.Run(w.upTo(4 * time.Second)); err != nil {
			return err
		}
	}
	w.chaos = false
	w.uncordonAll()
	if err := w.Run(time.Minute); err != nil {
		return err
	}
	for end := w.now.Add(10 * time.Minute); ; {
		if err := w.Run(time.Second); err != nil {
			return err
		}
		err := d.served()
		if err == nil {
			err = d.whole()
		}
		if err == nil || w.now.After(end) {
			return err
		}
	}
}

// hurt is one fault of a node or of its link, or another leader.
func (d *writing) hurt() {
	w := d.w
	n := w.rng.IntN(len(w.nodes))
	switch w.rng.IntN(9) {
	case 0, 1:
		w.Cut(n, w.upTo(40*time.Second))
	case 2:
		w.RestartAgent(n, w.upTo(3*time.Second))
	case 3, 4:
		w.Reboot(n, w.upTo(40*time.Second))
	case 5:
		w.Crash(n, w.rng.IntN(2))
	case 6:
		w.Flap(n, 10*time.Second, w.upTo(time.Minute))
	case 7:
		w.Vanish(n)
	case 8:
		w.managers.ReplaceLeader()
	}
}

// act is what people do with their databases.
func (d *writing) act() {
	w := d.w
	name := fmt.Sprintf("s%d", w.rng.IntN(3))
	key := meta.Key{Kind: "Service", Name: name}
	switch {
	case w.chance(150):
		w.mustCommit(store.Op{Verb: store.Delete, Key: key, Guard: store.Any})
	case w.chance(300):
		w.setNodeSpec(w.rng.IntN(len(w.nodes)), []v1.NodeSpec{{}, {}, {Unschedulable: true}, gentle, force}[w.rng.IntN(5)])
	case w.chance(100):
		n := w.rng.IntN(len(w.nodes))
		w.removeNode(n)
		d.gone[w.nodes[n].name] = true
	case w.chance(200):
		w.deleteTask()
	case w.chance(500):
		d.move([]string{"a", "b"}[w.rng.IntN(2)], w.nodes[w.rng.IntN(len(w.nodes))].name)
	default:
		s := Service(name, fmt.Sprintf("hello:%d", 1+w.rng.IntN(3)), 1+w.rng.IntN(2), nil)
		s.Spec.Mounts = []v1.Mount{{Path: "/a", Volume: []string{"a", "b", "own"}[w.rng.IntN(3)]}}
		if w.chance(200) {
			s.Spec.Mounts = append(s.Spec.Mounts, v1.Mount{Path: "/b", Volume: "b", ReadOnly: w.chance(500)})
		}
		w.mustCommit(store.Op{Verb: store.Put, Key: key, Object: s, Guard: store.Any})
	}
}

// move wants a volume on a node, wherever it is or goes now.
func (d *writing) move(name, to string) {
	o, err := d.w.store.Get(context.Background(), meta.Key{Kind: "Volume", Name: name})
	if err != nil {
		d.w.fail("%v", err)
		return
	}
	v := o.Clone().(*v1.Volume)
	v.Spec.Node = to
	d.w.mustCommit(store.Op{Verb: store.Put, Key: v.Key(), Object: v, Guard: store.Any})
}

// whole: in the end the data is where it shall be, and nowhere else.
func (d *writing) whole() error {
	moves := 0
	for _, name := range []string{"a", "b"} {
		o, err := d.w.store.Get(context.Background(), meta.Key{Kind: "Volume", Name: name})
		if err != nil {
			return err
		}
		v := o.(*v1.Volume)
		id := v1.DataID(name, v.Metadata.UID)
		moves += int(v.Status.Move.Turn)
		if m := &v.Status.Move; m.To != "" || len(m.Leftovers) > 0 || m.Still != 0 || v.Status.Node != "" && v.Spec.Node != "" && v.Status.Node != v.Spec.Node {
			return fmt.Errorf("seed %d: volume %s is on %s, shall be on %q, and its move is %+v", d.w.Seed, name, v.Status.Node, v.Spec.Node, *m)
		}
		for _, n := range d.w.nodes {
			data, made := n.machine.VolumeData(id)
			if d.gone[n.name] && n.name != v.Status.Node { // nobody waits for its copies, which a reset removes
				continue
			}
			if here := n.name == v.Status.Node; made != (here && v.Status.Made) || here && data != d.last[id] {
				return fmt.Errorf("seed %d: %s has write %d of volume %s (%t), which is on %s with write %d", d.w.Seed, n.name, data, name, made, v.Status.Node, d.last[id])
			}
		}
	}
	d.moves = moves
	return nil
}

// served tells which volume is not written although a service wants to.
func (d *writing) served() error {
	wanted, written := map[string]bool{}, map[string]bool{}
	for _, s := range d.w.check.services {
		if all := s.Spec.Volumes(); len(all) == 1 { // one of several may lie elsewhere
			for name := range all {
				wanted[name] = true
			}
		}
	}
	for _, t := range d.w.check.tasks {
		for name := range t.Spec.Volumes() {
			if len(t.Spec.SlotVolumes) > 0 { // own-1
				name, _, _ = strings.Cut(name, "-")
			}
			written[name] = written[name] || t.Status.Ready && live(t)
		}
	}
	for _, name := range meta.SortedKeys(wanted) {
		if !written[name] {
			return fmt.Errorf("seed %d: nobody writes volume %s, and a service wants to", d.w.Seed, name)
		}
	}
	return nil
}
