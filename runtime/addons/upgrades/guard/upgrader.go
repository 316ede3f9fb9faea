package guard

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/addons/upgrades/upgrade"
	"warren.io/warren/runtime/bundle/release"
	"warren.io/warren/runtime/internal/chans"
	"warren.io/warren/runtime/internal/delay"
)

// Upgrader implements host.Upgrader for a real node.
type Upgrader struct {
	Config
	self     *Process
	dir      Dir
	limits   limits
	hasState bool
	wake     chan struct{}

	mu        sync.Mutex // never held during I/O
	node      upgrade.Node
	unsaved   bool
	order     v1.UpgradeOrder
	interrupt context.CancelFunc // ends the work for the order
	refusal   string
	reason    string // of the refusal
	changing  bool   // to another program
	suspect   *verdict
	followed  time.Time
}

// Node is what an Upgrader needs from a running node.
type Node struct {
	// CurrentOrder returns the order as a majority of the managers has it.
	CurrentOrder func(context.Context) (v1.UpgradeOrder, error)
	// Fetch completes a Fetcher with the node's images, and has it store the program of an order in a directory.
	Fetch func(ctx context.Context, f release.Fetcher, order v1.UpgradeOrder, dir string) error
	// MakeRoom releases the reserve of a full disk.
	MakeRoom func()
	// Restart stops the node, and calls Process.Replace.
	Restart func()
	// OnChange is called when the report or the fallback may have changed.
	OnChange func()
}

func (l *launcher) newUpgrader(hasState bool) *Upgrader {
	u := &Upgrader{
		Config: l.Config, self: l.self, dir: l.dir, limits: l.limits, hasState: hasState, suspect: l.suspect,
		node: upgrade.Node{State: l.state, Base: l.self.Base}, wake: make(chan struct{}, 1), interrupt: func() {},
	}
	u.unsaved = hasState // the launcher may have pruned it
	return u
}

// MissedState reports whether there is a state that the launch did not see, because its disk came late.
func (u *Upgrader) MissedState() bool {
	if u.hasState {
		return false
	}
	_, err := u.self.loadState(u.dir)
	return err == nil
}

// Fallback returns the version to which this node can go back, or "".
func (u *Upgrader) Fallback() string {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.node.Fallback()
}

// Follow implements host.Upgrader.
func (u *Upgrader) Follow(order v1.UpgradeOrder) v1.UpgradeReport {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.followed = time.Now()
	if order != u.order {
		u.order = order
		u.refusal = ""
		u.interrupt()
	}
	report := u.node.Plan(order).Report
	switch {
	case report.State == "":
	case u.changing, u.suspect != nil:
		report.State, report.Message = v1.UpgradeTrying, ""
	case u.refusal != "" && report.State != v1.UpgradeFailed:
		report.State, report.Reason, report.Message = v1.UpgradeRefused, u.reason, u.refusal
	}
	return report
}

func (u *Upgrader) locked(f func()) {
	u.mu.Lock()
	defer u.mu.Unlock()
	f()
}

// amend changes the state at once, and has it saved.
func (u *Upgrader) amend(change func(*upgrade.State)) {
	u.locked(func() {
		change(&u.node.State)
		u.unsaved = true
	})
	chans.Notify(u.wake)
}

// Run carries out orders until ctx ends. Without one, it does nothing.
func (u *Upgrader) Run(ctx context.Context, n Node) {
	for ctx.Err() == nil {
		current, cancel := context.WithCancel(ctx)
		w := work{Upgrader: u, Node: n}
		u.locked(func() { w.order, u.interrupt = u.order, cancel })
		w.run(current)
		cancel()
	}
}

// work carries out one order.
type work struct {
	*Upgrader
	Node
	order    v1.UpgradeOrder
	maxPause time.Duration // after the last failure
}

var (
	errIdle     = errors.New("nothing is left to do")
	errOutdated = errors.New("the order may be outdated")
	errNotNewer = errors.New("the program is not newer")
)

func (w *work) run(ctx context.Context) {
	for failures := 0; ctx.Err() == nil; {
		w.maxPause = 30 * time.Second
		var retry <-chan time.Time
		switch err := w.step(ctx); {
		case err == nil:
			w.refuse("", "")
			continue
		case errors.Is(err, errIdle), ctx.Err() != nil:
		case errors.Is(err, errOutdated):
			retry = time.After(2 * w.limits.tick)
		default:
			failures++
			cause := shorten(err.Error())
			w.refuse(reasonOf(err), cause)
			w.giveUpTurn(cause)
			retry = time.After(delay.Backoff(failures, w.limits.tick, w.maxPause))
		}
		select {
		case <-retry:
		case <-w.wake:
		case <-ctx.Done():
		}
	}
}

func reasonOf(refusal error) string {
	if errors.Is(refusal, release.ErrNotImported) {
		return release.ReasonNotImported
	}
	return ""
}

func (w *work) refuse(reason, cause string) {
	isNew := false
	w.locked(func() {
		if w.order == w.Upgrader.order {
			isNew = cause != w.refusal
			w.reason, w.refusal = reason, cause
		}
	})
	if isNew && cause != "" {
		w.Log.Error(errors.New(cause), "cannot go on with the upgrade; trying again", "version", w.order.Version)
	}
	w.OnChange()
}

// giveUpTurn ends a turn in which the trial could not begin. By the time it can, the window may have closed, or the
// managers may need this node for their majority.
func (w *work) giveUpTurn(cause string) {
	var next upgrade.Action
	w.locked(func() { next = w.node.Plan(w.order).Action })
	if w.order.Step == v1.UpgradeTry && next != upgrade.Wait {
		w.amend(func(s *upgrade.State) { s.Withdraw(w.order.Attempt, upgrade.Blameless, cause) })
	}
}

func (w *work) step(ctx context.Context) error {
	w.mu.Lock()
	node, unsaved, waits := w.node, w.unsaved, w.changing || w.suspect != nil
	w.mu.Unlock()
	plan := node.Plan(w.order)
	switch {
	case waits:
		return errIdle
	case unsaved:
		return w.save(node.State, node.State)
	case plan.Action == upgrade.Wait:
		return errIdle
	}
	if current, err := w.CurrentOrder(ctx); err != nil || current != w.order {
		return errOutdated
	}
	switch plan.Action {
	case upgrade.Fetch:
		staged, err := w.fetch(ctx, node)
		if err != nil {
			return err
		}
		plan.Next.Staged = staged
	case upgrade.Restart:
		return w.change(ctx, plan.Next)
	}
	return w.save(node.State, plan.Next)
}

func (w *work) write(next upgrade.State) error {
	if stored, err := w.dir.load(); err == nil && stored == next {
		return nil
	}
	if w.dir.save(next) == nil {
		return nil
	}
	w.MakeRoom()
	return w.dir.save(next)
}

// save reports a state only when it is on disk.
func (w *work) save(was, next upgrade.State) error {
	if err := w.write(next); err != nil {
		return err
	}
	w.mark(next)
	if err := w.dir.sweep(next); err != nil {
		w.Log.Error(err, "cannot remove old programs")
	}
	w.locked(func() {
		w.unsaved = next.Trial.Exists() && w.node.Trial != was.Trial // it has passed meanwhile
		if w.unsaved {
			next.Trial = w.node.Trial
		}
		w.node.Saved(next)
	})
	if next.Confirmed != was.Confirmed {
		w.Log.Info("the upgrade of this node is confirmed", "version", next.Confirmed.Version)
	}
	return nil
}

// mark tells commands on this machine whether to look for a confirmed program.
func (u *Upgrader) mark(s upgrade.State) {
	marker := filepath.Join(u.RunDir, markerName)
	if s.Confirmed.Exists() {
		_ = os.Symlink(u.DataDir, marker) // fails if it is there
	} else {
		_ = os.Remove(marker)
	}
}

// change restarts the node with the program that a state names.
func (w *work) change(ctx context.Context, next upgrade.State) error {
	if next.Trial.Exists() { // it may have been staged long ago
		if err := w.check(next.Trial.Program); err != nil {
			w.amend(func(s *upgrade.State) { s.Staged = upgrade.Program{} })
			return err
		}
	}
	// From here on, a new order cannot be answered with Reverted.
	w.locked(func() { w.changing = true })
	err := ctx.Err()
	if err == nil {
		err = w.write(next)
	}
	if err != nil {
		w.locked(func() { w.changing, w.unsaved = false, true }) // the file may have either content
		return err
	}
	w.Log.Info("changing the program of this node", "step", string(w.order.Step), "version", w.order.Version)
	w.Restart()
	return nil
}

func (w *work) check(p upgrade.Program) error {
	program, err := w.dir.openSigned(p, w.KeysFile)
	if err != nil {
		return err
	}
	return program.Close()
}

func (w *work) fetch(ctx context.Context, node upgrade.Node) (upgrade.Program, error) {
	p := upgrade.Program{Attempt: w.order.Attempt, Image: w.order.Image, Version: w.order.Version}
	// No order can replace a program that runs, or choose a path.
	sum := sha256.Sum256(fmt.Appendln(nil, p.Attempt, p.Image, p.Version))
	dir := fmt.Sprintf("%x", sum[:8])
	if err := w.dir.create(); err != nil {
		return p, err
	}
	stillAtIt := time.AfterFunc(time.Minute, func() { w.refuse("", "") }) // the cause of the last refusal is gone
	defer stillAtIt.Stop()
	fetcher := release.Fetcher{KeysFile: w.KeysFile, Confirmed: node.Base.Build()}
	fetcher.Accept = func(s release.Statement) error {
		p.Built, p.SHA256, p.RollbackTo = s.Built.UTC(), s.SHA256, s.RollbackTo
		switch {
		case !p.Supersedes(node.Base.Build()):
			return errNotNewer
		case node.Confirmed.Supersedes(p.Build()):
			return fmt.Errorf("it is older than %s, to which this node was upgraded", node.Confirmed.Version)
		}
		w.maxPause = 30 * time.Minute // each try may write the whole program
		return s.CheckRollback(node.Base.Version)
	}
	err := w.Fetch(ctx, fetcher, w.order, w.dir.path(dir))
	if errors.Is(err, errNotNewer) {
		return p, nil
	}
	if err != nil {
		return p, err
	}
	p.Dir = dir
	return p, w.check(p)
}
