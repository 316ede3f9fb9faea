// Package runs starts the jobs of the CronJobs that are bound to a node, whether or not the node is connected. It keeps them in a ledger on
// the machine until the leader has made Jobs and Tasks of them.
package runs

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"maps"
	"slices"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/host"
)

// Name of the controller.
const Name = "agent/runs"

// Controller works on all CronJobs of a node at once. It writes nothing to the store, so that no failing commit delays a run.
type Controller struct {
	Node   string
	Ledger host.Ledger
	// Wake has a controller of this node run. Tasks is the name of the one that runs tasks.
	Wake  func(controller string)
	Tasks string

	entries map[string]*entry // by CronJob; nil until the ledger is read
	saved   map[string][]byte // as the ledger has them; the statuses of tasks may be older
	images  map[string][]prefetch
	notes   map[string]note
	// closed is since when the leader lets this node forget a run, by job.
	closed map[string]time.Time
}

// entry is what the ledger has of a CronJob.
type entry struct {
	UID      int64        `json:"uid"`
	Turn     int64        `json:"turn"`
	Released bool         `json:"released,omitempty"`
	Record   v1.RunRecord `json:"record"`
	Runs     []run        `json:"runs,omitempty"` // in the order of their start
	// Images are the digests that runs use. Fetched identifies the prefetches that they are from.
	Images  v1.PinnedImages `json:"images,omitempty"`
	Fetched []int64         `json:"fetched,omitempty"`
}

// run is a job with its tasks.
type run struct {
	Scheduled  time.Time  `json:"scheduled"`
	Generation int64      `json:"generation"`
	Job        *v1.Job    `json:"job"`
	Tasks      []*v1.Task `json:"tasks,omitempty"`
}

// Contract implements control.Controller.
func (c *Controller) Contract() control.Contract {
	return control.Contract{
		Name: Name, Runs: control.OnEveryNode,
		Reads: []control.Input{control.On(c.cronJobChanged), {Kind: "Delivery", Items: c.ifUsed}, {Kind: "Volume", Items: c.ifUsed},
			{Kind: "Node", Items: c.nodeChanged}, {Kind: "Task", Items: control.NoItems}, {Kind: "Cluster"}},
	}
}

func (c *Controller) cronJobChanged(old, new *v1.CronJob) []string {
	isBoundHere := func(j *v1.CronJob) bool { return j != nil && j.Status.Binding.Node == c.Node }
	if isBoundHere(old) || isBoundHere(new) {
		return control.One(old, new)
	}
	return nil
}

func (c *Controller) ifUsed(old, new meta.Object) []string {
	if len(c.entries) == 0 {
		return nil
	}
	return control.One(old, new)
}

func (c *Controller) nodeChanged(old, new meta.Object) []string {
	if cmp.Or(new, old).Key().Name != c.Node {
		return nil
	}
	return c.ifUsed(old, new)
}

const (
	// keepRecord is how long the record of a CronJob outlasts its binding. One of the same name must not repeat its runs.
	keepRecord = 30 * 24 * time.Hour
	// saveRetry is the wait after the ledger could not be written.
	saveRetry = 5 * time.Second
)

// Reconcile implements control.Controller.
func (c *Controller) Reconcile(_ context.Context, tx *control.Tx, _ string) (control.Result, error) {
	c.load()
	bound := map[string]*v1.CronJob{}
	for name := range c.entries {
		bound[name] = nil
	}
	for _, x := range control.Where[v1.CronJob](tx, v1.ByNode, c.Node) {
		bound[x.Metadata.Name] = x
	}
	if len(bound) == 0 || c.Ledger == nil {
		return control.Result{}, nil
	}
	closed := map[string]time.Time{}
	for _, name := range meta.SortedKeys(bound) {
		p := &pass{Controller: c, tx: tx, cronJob: bound[name], entry: meta.CloneOf(cmp.Or(c.entries[name], &entry{})), stillClosed: closed}
		if err := p.run(name); err != nil {
			p.problem = err.Error()
		}
		if err := c.save(name, p.entry); err != nil {
			p.problem = "cannot record runs, so none are started: " + err.Error()
			tx.RequeueAfter(saveRetry)
		}
		c.note(name, p)
	}
	c.closed = closed
	c.Wake(ReportsName)
	return tx.Result(), nil
}

func (c *Controller) load() {
	if c.entries != nil {
		return
	}
	c.entries, c.images, c.saved, c.notes = map[string]*entry{}, map[string][]prefetch{}, map[string][]byte{}, map[string]note{}
	if c.Ledger == nil {
		return
	}
	for name, data := range c.Ledger.Load() {
		if e := new(entry); json.Unmarshal(data, e) == nil { // a damaged one counts as lost
			c.entries[name], c.saved[name] = e, data
		}
	}
}

// save writes an entry to the ledger, or removes it if it is nil. Only then the tasks of the entry start.
func (c *Controller) save(name string, e *entry) (err error) {
	var data []byte
	if e != nil {
		if data, err = json.Marshal(e); err != nil {
			return err
		}
	}
	if bytes.Equal(data, c.saved[name]) {
		return nil
	}
	if err := c.Ledger.Save(name, data); err != nil {
		return err
	}
	if c.entries[name], c.saved[name] = e, data; e == nil {
		delete(c.entries, name)
		delete(c.saved, name)
	}
	c.Wake(c.Tasks)
	return nil
}

// note keeps what a pass has found for the report, and for the host.
func (c *Controller) note(name string, p *pass) {
	same := func(a, b prefetch) bool {
		return a.want.UID == b.want.UID && slices.Equal(a.want.Sources, b.want.Sources)
	}
	if !slices.EqualFunc(c.images[name], p.prefetches, same) {
		c.Wake(c.Tasks)
	}
	if c.images[name] = p.prefetches; p.cronJob == nil {
		delete(c.images, name)
		delete(c.notes, name)
		return
	}
	c.notes[name] = note{generation: p.cronJob.Metadata.Generation, problem: p.problem}
}

// Local returns the tasks of the runs, for the controller that runs tasks.
func (c *Controller) Local() Local { return Local{c} }

// Local implements tasks.Local.
type Local struct{ c *Controller }

// Tasks returns the tasks as the ledger has them.
func (l Local) Tasks() (all []*v1.Task) {
	l.c.load()
	for e := range maps.Values(l.c.entries) {
		for _, r := range e.Runs {
			all = append(all, r.Tasks...)
		}
	}
	return all
}

// Pinned implements tasks.Local.
func (l Local) Pinned(tx *control.Tx) (all []*v1.Task) {
	l.c.load()
	for name, e := range l.c.entries {
		c, _ := control.Get[v1.CronJob](tx, name)
		for _, r := range e.Runs {
			for _, t := range r.Tasks {
				all = append(all, pinned(t, c))
			}
		}
	}
	return all
}

// Update implements tasks.Local.
func (l Local) Update(t *v1.Task) {
	for e := range maps.Values(l.c.entries) {
		for _, r := range e.Runs {
			if i := slices.IndexFunc(r.Tasks, func(x *v1.Task) bool { return x.Metadata.Name == t.Metadata.Name }); i >= 0 {
				r.Tasks[i] = t
			}
		}
	}
	l.c.Wake(Name)
}
