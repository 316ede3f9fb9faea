package registry

import (
	"context"
	"encoding/json"
	"errors"
	"net"
	"net/http"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/containerd/containerd/v2/core/remotes/docker"
	remoteerrors "github.com/containerd/containerd/v2/core/remotes/errors"
	"github.com/containerd/errdefs"

	"warren.io/warren/runtime/host/images/deltas"
	"warren.io/warren/runtime/internal/delay"
)

// deltaPatience is how long a pull asks again for a delta or its index. The whole layer is requested right after the
// last try. In an outage that fails, too, and the next attempt begins with the delta.
const deltaPatience = 2 * time.Minute

var errNoMoreTries = errors.New("further tries would cost too much")

// persist calls try until it has no passing error, or the patience is used up. Unless isReachable, the image may have
// no registry at all, and errors that suggest so get only a second try.
func (x *deltaFinder) persist(ctx context.Context, isReachable bool, try func() error) error {
	const firstPause, longestPause = 250 * time.Millisecond, 15 * time.Second
	r := x.resolver
	for tries, since := 1, time.Now(); ; tries++ {
		err := try()
		isHopeless := !isReachable && tries > 1 && mayBeNoRegistry(err)
		if !isPassing(err) || isHopeless || x.hasGivenUp.Load() {
			return err
		}
		if time.Since(since) >= r.source.patience {
			x.hasGivenUp.Store(true)
			return err
		}
		if isUnauthorized(err) {
			r.authorizer.forgetTokens()
			r.forMirrors.forgetTokens()
		}
		r.source.board.noteActivity() // nodes that wait for this one must not give up
		if !delay.Sleep(ctx, delay.JitteredBackoff(tries, firstPause, longestPause)) {
			return ctx.Err()
		}
	}
}

// isPassing reports whether another try may mend an error. Connections break in too many ways to list them.
func isPassing(err error) bool {
	if err == nil || isDamage(err) || isRefusal(err) {
		return false
	}
	isDiskFull := strings.Contains(err.Error(), syscall.ENOSPC.Error()) // containerd's services pass on only the text
	isOurLimit := errors.Is(err, errNoMoreTries) || errors.As(err, new(ClosedError))
	return !isDiskFull && !isOurLimit
}

// isDamage reports whether a delta or its index has come, and is wrong.
func isDamage(err error) bool {
	isNoIndex := errors.Is(err, errLongIndex) || errors.As(err, new(*json.SyntaxError)) || errors.As(err, new(*json.UnmarshalTypeError))
	return isNoIndex || errdefs.IsFailedPrecondition(err) || errors.Is(err, deltas.ErrInvalid)
}

// isRefusal reports whether a registry has answered that it will not send something. A token may merely have expired.
func isRefusal(err error) bool {
	passing := []int{http.StatusUnauthorized, http.StatusRequestTimeout, http.StatusTooManyRequests}
	status := statusOf(err)
	return errdefs.IsNotFound(err) || status/100 == 4 && !slices.Contains(passing, status)
}

func isUnauthorized(err error) bool {
	return statusOf(err) == http.StatusUnauthorized || errors.Is(err, docker.ErrInvalidAuthorization)
}

// mayBeNoRegistry reports whether an error is what an imported image gets, or a site without access to registries.
func mayBeNoRegistry(err error) bool {
	op, ok := errors.AsType[*net.OpError](err)
	isUnconnected := ok && op.Op != "read" && op.Op != "write"
	return isUnconnected || errors.Is(err, context.DeadlineExceeded) || isUnauthorized(err)
}

// statusOf returns the HTTP status that has caused an error, or 0.
func statusOf(err error) int {
	answer, _ := errors.AsType[remoteerrors.ErrUnexpectedStatus](err)
	return answer.StatusCode
}
