//go:build e2e

package harness

import "context"

// Shell is a machine that tests reach only by scripts, such as a virtual one. A script may take as long as a wait.
type Shell struct {
	Waiter
	// Exec runs a script, and returns what it has printed.
	Exec func(ctx context.Context, script string) (string, error)
}

// Try runs a script, which may fail.
func (s Shell) Try(script string) Result {
	ctx, cancel := context.WithTimeout(context.Background(), s.limit())
	defer cancel()
	r := Result{t: s.T, command: script}
	if r.Out, r.Err = s.Exec(ctx, script); r.Err != nil {
		r.Code = -1
	}
	return r
}

// Sh runs a script, which must succeed, and returns what it has printed.
func (s Shell) Sh(script string) string {
	s.T.Helper()
	return s.Try(script).Must().Out
}

// AwaitSh repeats a script until it succeeds.
func (s Shell) AwaitSh(script string) {
	s.T.Helper()
	s.AwaitSeeing(script, func() (string, bool) {
		r := s.Try(script)
		return r.Out, r.OK()
	})
}
