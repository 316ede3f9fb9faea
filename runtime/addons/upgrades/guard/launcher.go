package guard

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"strings"

	"github.com/go-logr/logr"

	"warren.io/warren/runtime/addons/upgrades/upgrade"
	"warren.io/warren/runtime/node/api"
)

// Config is what a launch works with.
type Config struct {
	DataDir, RunDir, KeysFile string
	Log                       logr.Logger
	// Claim fails if another warren uses the directories. Otherwise it returns the node's socket, and a lock that keeps
	// other guards away.
	Claim func() (socket *os.File, lock io.Closer, err error)
	// DiskBroken reports whether no program could work with the data directory.
	DiskBroken func(context.Context) bool
	// LeaseEnding reports whether a task is about to be stopped because nobody renews its lease.
	LeaseEnding func() bool
}

// maxResets is how often the machine may go down under a program before that is taken for the cause.
const maxResets = 3

type launcher struct {
	Config
	self     *Process
	dir      Dir
	boot     string
	limits   limits
	state    upgrade.State
	watchdog watchdog // outlasts restarts of the same program
	suspect  *verdict // that the old program has yet to check
}

// Launch runs the program that the state names. If that is this one, at once or after a trial, it returns the Upgrader
// with which the caller has to run the node. It returns nil if a guarded node has stopped.
func (p *Process) Launch(ctx context.Context, cfg Config) (*Upgrader, error) {
	boot, _ := os.ReadFile("/proc/sys/kernel/random/boot_id") // without it, resets are not counted
	l := launcher{Config: cfg, self: p, dir: DirIn(cfg.DataDir), limits: defaultLimits}
	l.boot = strings.TrimSpace(string(boot))
	return l.launch(ctx)
}

func (l *launcher) launch(ctx context.Context) (_ *Upgrader, err error) {
	if l.self.toGuard != nil {
		if l.state, err = l.dir.load(); err != nil {
			return nil, err
		}
		return l.newUpgrader(true), nil
	}
	if l.state, err = l.self.loadStateUnlessStalled(l.dir); err != nil {
		if !errors.Is(err, os.ErrNotExist) {
			l.Log.Error(err, "cannot tell whether this node has upgraded itself; starting this program")
		}
		return l.newUpgrader(false), nil
	}
	for {
		l.state.Prune(l.self.Base)
		if l.state.Confirmed.Supersedes(l.self.Base.Build()) {
			err := l.self.Exec(l.dir, l.state.Confirmed, math.MaxInt64)
			if errors.Is(err, ErrTooOld) {
				return nil, err
			}
			l.Log.Error(err, "running the older program until the cluster upgrades this node again")
		}
		if !l.state.Trial.Exists() {
			return l.newUpgrader(true), nil
		}
		if stopped, err := l.guard(ctx); stopped || err != nil {
			return nil, err
		}
	}
}

// guard runs one process of the program on trial, and leaves in l.state what follows it.
func (l *launcher) guard(ctx context.Context) (stopped bool, err error) {
	socket, lock, err := l.Claim()
	if err != nil {
		return false, err
	}
	defer lock.Close()
	defer socket.Close()
	trial := l.state.Trial
	c := &child{launcher: l, trial: trial, socket: socket, key: api.TakeKey()}
	v := l.countBoot()
	if v == nil {
		v = c.run(ctx)
	}
	if c.endedByStop() {
		return true, c.exitError
	}
	if state, err := l.dir.load(); err == nil {
		l.state = state
	} else if c.confirmed {
		return false, err
	}
	if v != nil && l.state.Trial.Dir == trial.Dir {
		l.goBack(v)
	}
	if c.stopping {
		return true, nil
	}
	return false, c.passOn()
}

// countBoot notes that the trial runs before it does, since a program that takes the machine down leaves no trace.
func (l *launcher) countBoot() *verdict {
	trial := l.state.Trial
	if trial.Boot == l.boot {
		return nil
	}
	if trial.Boot != "" {
		trial.Resets++
	}
	if trial.Resets >= maxResets {
		return failure("the machine went down %d times while it ran", trial.Resets)
	}
	err := l.note(trial, func(t *upgrade.Trial) { t.Boot, t.Resets = l.boot, trial.Resets })
	if err != nil {
		return &verdict{blame: upgrade.Possible, message: fmt.Sprintf("its start cannot be recorded: %v", err)}
	}
	return nil
}

// note changes a trial on disk, unless it has ended.
func (l *launcher) note(trial upgrade.Trial, change func(*upgrade.Trial)) error {
	return l.dir.update(func(s *upgrade.State) bool {
		change(&s.Trial)
		return s.Trial.Dir == trial.Dir
	})
}

func (l *launcher) goBack(v *verdict) {
	trial := l.state.Trial
	l.Log.Error(errors.New(v.message), "going back to the old program; tasks keep running",
		"from", trial.Version, "to", l.self.Base.Version)
	l.state.GoBack(v.blame, v.message)
	if v.ifCured > 0 {
		l.suspect = v
	}
	if l.dir.save(l.state) == nil {
		return
	}
	// Removing the program makes room, and keeps it from running again. The Upgrader saves the state when it can.
	l.state.Staged = upgrade.Program{}
	if err := errors.Join(l.dir.sweep(l.state), l.dir.save(l.state)); err != nil {
		l.Log.Error(err, "cannot record the end of the trial yet")
	}
}
