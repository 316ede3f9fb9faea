package tasks

import (
	"context"
	"sync"

	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/host"
)

// Follower prints the logs of the tasks that its caller chooses, each line with the name of its task. It is not safe for
// concurrent use.
type Follower struct {
	logs    *logs
	ctx     context.Context
	reading map[string]*followedLog
}

type followedLog struct {
	end  context.CancelFunc
	done sync.WaitGroup
}

// NewFollower returns a follower, which reads until ctx ends. It has to be closed.
func NewFollower(p *ctl.Program, ctx context.Context, s *client.Store) *Follower {
	l := &logs{p: p, s: s, reported: map[string]bool{}, out: newLogOutput(p, false)}
	l.out.prefix = true
	return &Follower{logs: l, ctx: ctx, reading: map[string]*followedLog{}}
}

// Follow begins to print the log of a task, unless it does so already.
func (f *Follower) Follow(task string, from host.LogOptions) {
	if f.reading[task] != nil {
		return
	}
	live, end := context.WithCancel(f.ctx)
	log := &followedLog{end: end}
	f.reading[task] = log
	log.done.Go(func() {
		if err := f.logs.followTask(f.ctx, live, task, from); err != nil {
			f.Note("%v", err)
		}
	})
}

// Finish prints the rest of the log of a task, and stops following it.
func (f *Follower) Finish(task string) {
	if log := f.reading[task]; log != nil {
		log.end()
		log.done.Wait()
		delete(f.reading, task)
	}
}

// Note prints a message on stderr, after the lines so far.
func (f *Follower) Note(format string, args ...any) {
	out := f.logs.out
	out.mu.Lock()
	defer out.mu.Unlock()
	_ = out.to.Flush()
	out.p.Note(format, args...)
}

// Close prints the rest of all logs.
func (f *Follower) Close() {
	for task := range f.reading {
		f.Finish(task)
	}
	f.logs.out.close()
}
