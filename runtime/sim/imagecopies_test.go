package sim

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-logr/logr"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	agentnode "warren.io/warren/controllers/agent/node"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/node/images/imagecopies"
	"warren.io/warren/runtime/store"
)

// imageDisk has the images of one node, and fetches copies if it is a manager.
type imageDisk struct {
	host.API
	w       *imageCluster
	n       *node
	manager bool
	images  map[string]string // digests, by name
	busy    atomic.Bool       // fetching
	fetched int
	stop    func()
}

// imageCluster is a cluster whose first three nodes are managers. They fetch copies as real ones do, in goroutines of their own, and only while the
// simulation waits for that.
type imageCluster struct {
	*Cluster
	disks    []*imageDisk
	imported map[string]string       // digests of the images that people want, by name
	removed  map[string][]*imageDisk // nodes without an image that was removed
	turn     sync.Mutex
}

func newImageCluster(c Config) *imageCluster {
	w := &imageCluster{Cluster: New(c), imported: map[string]string{}, removed: map[string][]*imageDisk{}}
	w.turn.Lock()
	for i, n := range w.nodes {
		d := &imageDisk{w: w, n: n, manager: i < 3, images: map[string]string{}, stop: func() {}}
		w.disks = append(w.disks, d)
		n.equip = d.equip
		n.boot()
	}
	return w
}

// equip starts to fetch copies, like a new process. What the last one was fetching is lost.
func (d *imageDisk) equip(a *equipment) {
	d.stop()
	a.Node.Images = d
	if !d.manager {
		return
	}
	c := &imagecopies.Copies{Log: logr.Discard(), Images: func() (host.Images, error) { return d, nil }, DiskFull: func() string { return "" }}
	a.Node.Role, a.Copies = v1.RoleManager, c
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan struct{})
	go func() { c.Run(ctx); close(ended) }()
	d.stop = func() { cancel(); <-ended }
}

// ListImages implements host.Images.
func (d *imageDisk) ListImages(context.Context) (all []host.Image, err error) {
	for _, name := range meta.SortedKeys(d.images) {
		all = append(all, host.Image{Name: name, Digest: d.images[name]})
	}
	return all, nil
}

// ImportImage implements host.Images.
func (d *imageDisk) ImportImage(_ context.Context, _ io.Reader, o host.ImportOptions) ([]host.Image, error) {
	d.images[o.Name] = o.Archive.Version
	return []host.Image{{Name: o.Name, Digest: o.Archive.Version}}, nil
}

// RemoveImage implements host.Images.
func (d *imageDisk) RemoveImage(_ context.Context, name string) error {
	delete(d.images, name)
	return nil
}

// PullImage implements host.Images.
func (d *imageDisk) PullImage(ctx context.Context, r host.PullRequest, _ func(host.Pull) error) (host.Image, error) {
	if d.busy.Swap(true) {
		d.w.fail("%s fetches two images at the same time", d.n.name)
	}
	defer d.busy.Store(false)
	digest := cmp.Or(r.Digest, v1.ImageDigest(r.Image))
	d.w.turn.Lock()
	was := d.images[r.Image]
	d.w.turn.Unlock()
	for _, takes := range []time.Duration{time.Millisecond, 1600 * time.Millisecond} { // to look whether it is here, and to receive it
		select {
		case <-ctx.Done():
			return host.Image{}, ctx.Err()
		case <-time.After(takes):
		}
		d.w.turn.Lock()
		if takes > time.Second && d.w.sends(d, digest) && d.images[r.Image] == was {
			d.images[r.Image] = digest
			d.fetched++
		}
		there := d.images[r.Image] == digest
		d.w.turn.Unlock()
		if there {
			return host.Image{}, nil
		}
	}
	return host.Image{}, host.ErrNotFound
}

// sends reports whether any node can send an image to one.
func (w *imageCluster) sends(to *imageDisk, digest string) bool {
	return slices.ContainsFunc(w.disks, func(from *imageDisk) bool { return from.has(digest) && from.online() && to.online() })
}

func (d *imageDisk) has(digest string) bool {
	return slices.Contains(slices.Collect(maps.Values(d.images)), digest)
}

func (d *imageDisk) online() bool { return !d.n.off && !d.n.cut }

// recorded returns the images as people reach them.
func (d *imageDisk) recorded() host.API {
	r := &imagecopies.Records{Log: logr.Discard(), Node: func() string { return d.n.name }, Store: func() store.Store {
		if d.manager {
			return d.w.store
		}
		return nil
	}}
	return r.Recorded(d)
}

// run advances both clocks: that of the simulation, and that of what fetches.
func (w *imageCluster) run(t *testing.T, d time.Duration) {
	t.Helper()
	for end := w.now.Add(d); w.now.Before(end); {
		w.publish()
		run(t, w.Cluster, 500*time.Millisecond)
		w.turn.Unlock()
		time.Sleep(500 * time.Millisecond)
		synctest.Wait()
		w.turn.Lock()
		for _, d := range w.disks {
			for _, name := range d.n.machine.Names() {
				if s, _ := d.n.machine.Container(name); s.ImageDigest != "" {
					d.images["of a task@"+s.ImageDigest] = s.ImageDigest
				}
			}
			d.n.engine.Enqueue(agentnode.Name, "")
			d.n.engine.TakeRequests()
			d.n.activate()
		}
	}
}

// importImage imports another version of an image on a manager.
func (w *imageCluster) importImage(t *testing.T, d *imageDisk, name string) {
	t.Helper()
	w.imported[name] = w.pushes.resolve(fmt.Sprint(name, w.now))
	delete(w.removed, name)
	o := host.ImportOptions{Name: name, Archive: host.Archive{Version: w.imported[name]}}
	if _, err := d.recorded().ImportImage(t.Context(), nil, o); err != nil {
		t.Fatal(err)
	}
}

// removeImage removes an image from all nodes that can be reached, if one of them has it.
func (w *imageCluster) removeImage(t *testing.T, name string) {
	t.Helper()
	there := func(d *imageDisk) bool { return d.images[name] != "" }
	if !slices.ContainsFunc(w.disks, func(d *imageDisk) bool { return there(d) && d.online() }) {
		return
	}
	delete(w.imported, name)
	for _, d := range w.disks {
		if there(d) && !d.online() {
			continue // it keeps what it has
		}
		if there(d) {
			if err := d.recorded().RemoveImage(t.Context(), name); err != nil {
				t.Fatal(err)
			}
		}
		w.removed[name] = append(w.removed[name], d)
	}
}

// lacking returns which copy is missing, or should not be there.
func (w *imageCluster) lacking() error {
	for _, d := range w.disks {
		for name, digest := range w.imported {
			if d.manager && d.images[name] != digest {
				return fmt.Errorf("manager %s has no copy of %s", d.n.name, name)
			}
		}
	}
	for name, disks := range w.removed {
		for _, d := range disks {
			if d.images[name] != "" {
				return fmt.Errorf("%s was removed and came back to %s", name, d.n.name)
			}
		}
	}
	for _, s := range w.check.services {
		if have := w.having(s.Status.Image.Digest); s.Status.Ready > 0 && have < 2 {
			return fmt.Errorf("%d nodes have the image of %s", have, s.Key())
		}
	}
	return nil
}

func (w *imageCluster) having(digest string) (n int) {
	for _, d := range w.disks {
		if d.has(digest) {
			n++
		}
	}
	return n
}

// act is what people do with images, or a fault.
func (w *imageCluster) act(t *testing.T) {
	n, name := w.rng.IntN(len(w.nodes)), fmt.Sprintf("web:%d", w.rng.IntN(3))
	switch w.rng.IntN(9) {
	case 0, 1:
		if d := w.disks[w.rng.IntN(3)]; d.online() {
			w.importImage(t, d, name)
		}
	case 2:
		w.removeImage(t, name)
	case 3:
		s := Service("s", fmt.Sprintf("hello:%d", w.rng.IntN(3)), 1, nil)
		w.mustCommit(store.Op{Verb: store.Put, Key: s.Key(), Object: s, Guard: store.Any})
	case 4:
		w.Cut(n, w.upTo(40*time.Second))
	case 5:
		w.Reboot(n, w.upTo(40*time.Second))
	case 6:
		w.RestartAgent(n, w.upTo(3*time.Second))
	case 7:
		w.LoseWatch(w.rng.IntN(len(w.actors)))
	case 8:
		w.managers.ReplaceLeader()
	}
}

var imageFaults = Config{Nodes: 5, Managers: 3, Lag: 200 * time.Millisecond, FollowerLag: time.Second, StepTime: time.Second, LostAnswers: 20}

// eachImageCluster runs a test in some clusters.
func eachImageCluster(t *testing.T, test func(*testing.T, *imageCluster)) {
	clusters := uint64(20)
	if testing.Short() {
		clusters = 3
	}
	for seed := range clusters {
		synctest.Test(t, func(t *testing.T) {
			c := imageFaults
			c.Seed = seed
			w := newImageCluster(c)
			defer func() {
				for _, d := range w.disks {
					d.stop()
				}
			}()
			test(t, w)
		})
	}
}

// Whatever fails meanwhile, all managers have in the end what people have imported, nobody gets what they have removed, and two nodes have what a
// service needs.
func TestImageCopies(t *testing.T) {
	eachImageCluster(t, func(t *testing.T, w *imageCluster) {
		for range 60 {
			w.act(t)
			w.run(t, w.upTo(5*time.Second))
		}
		w.run(t, 2*time.Minute)
		if err := w.lacking(); err != nil {
			t.Errorf("seed %d: %v", w.Seed, err)
		}
	})
}

// The only node with an image is away while the others ask for it. They get it when it is back.
func TestImageCopyIsTriedAgain(t *testing.T) {
	eachImageCluster(t, func(t *testing.T, w *imageCluster) {
		w.run(t, 10*time.Second)
		w.importImage(t, w.disks[0], "web:1")
		w.Cut(0, 20*time.Second)
		w.run(t, 2*time.Minute)
		if err := w.lacking(); err != nil {
			t.Errorf("seed %d: %v", w.Seed, err)
		}
	})
}

// One manager gets what only one node has, and another one when that manager is lost.
func TestSecondImageCopy(t *testing.T) {
	eachImageCluster(t, func(t *testing.T, w *imageCluster) {
		put(t, w.Cluster, Service("web", "hello:1", 1, nil))
		for lost := range 2 {
			w.run(t, time.Minute)
			copies := 0
			for i, d := range w.disks {
				if copies += d.fetched; d.fetched > 0 {
					w.Cut(i, time.Hour)
				}
			}
			if copies != lost+1 {
				t.Errorf("seed %d: %d managers got a copy after %d were lost", w.Seed, copies, lost)
			}
		}
	})
}
