package readiness

import (
	"context"
	"errors"

	v1 "warren.io/warren/apis/v1"
)

// notRunLimit is how often in a row a check has to meet an obstacle before that is reported.
const notRunLimit = 3

// reportingObstacles returns a task that calls report when a lasting obstacle keeps the command of a check from
// running. The cause is a clause that begins with "could not be run".
func (t Task) reportingObstacles(c v1.Readiness, report func(cause string)) Task {
	exec, count := t.Exec, 0
	t.Exec = func(ctx context.Context, command []string) (int, string, error) {
		code, output, err := exec(ctx, command)
		obstacle, isBlocked := errors.AsType[Obstacle](err)
		count++
		switch {
		case !isBlocked:
			count = 0
		case count == notRunLimit: // only once, since the text may have a random name in it
			report("could not be run: " + words(obstacle.Cause, c))
		}
		return code, output, err
	}
	return t
}

func (t Task) warn(probe, cause string) {
	if t.Warn != nil {
		t.Warn("CheckNotRun", "its "+probe+" check "+cause)
	}
}

// Obstacle is an ErrUnsure whose cause the user has to hear of if it lasts.
type Obstacle struct{ Cause error }

func (o Obstacle) Error() string { return ErrUnsure.Error() + ": " + o.Cause.Error() }
func (o Obstacle) Unwrap() error { return ErrUnsure }
