package dockerapi

import (
	"context"
	"encoding/binary"
	"errors"
	"io"
	"net/http"
	"strconv"
	"time"

	"github.com/moby/moby/api/pkg/stdcopy"
	"github.com/moby/moby/api/types"

	"warren.io/warren/apis/rpc"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/store"
)

// logTime has a fixed width, on which clients rely.
const logTime = "2006-01-02T15:04:05.000000000Z "

// restartPause is less than a restart takes, and more than the last lines of a process take to reach its log.
const restartPause = 500 * time.Millisecond

func (a *API) logs(w *response, req *http.Request) error {
	since, until, err := period(req)
	if err != nil {
		return err
	}
	wanted := map[stdcopy.StdType]bool{stdcopy.Stdout: flag(req, "stdout"), stdcopy.Stderr: flag(req, "stderr")}
	if !wanted[stdcopy.Stdout] && !wanted[stdcopy.Stderr] {
		return rpc.Invalid("choose at least one of stdout and stderr")
	}
	r, err := a.find(req.Context(), req.PathValue("ref"))
	if err != nil || r.node == "" {
		return err
	}
	isOpenEnded := until.IsZero() || until.After(time.Now())
	o := host.LogOptions{Follow: flag(req, "follow") && isOpenEnded && r.hasProcess(), Since: r.withFirstLines(since), Tail: -1}
	if n, err := strconv.Atoi(req.FormValue("tail")); err == nil { // for Docker, any word means all
		o.Tail = n
	}
	out := logWriter{w, r.object.Spec.TTY}
	w.Header().Set("Content-Type", out.mediaType())
	ctx := req.Context()
	if o.Follow {
		following, cancel := withEnd(ctx, until)
		defer cancel()
		ctx = following
		_ = w.flush() // a broken connection ends ctx
	}
	withTimes, lastLine, hasRestarted := flag(req, "timestamps"), time.Now(), false
	err = a.cluster.ReadLogs(ctx, r.name, o, func(l host.LogLine) error {
		// Docker's stream ends with its process. Dozzle opens another at each start, and would show each line once more.
		hasRestarted = o.Follow && time.Since(lastLine) > restartPause && a.endedBefore(ctx, r, l.Time.Add(-restartPause))
		if hasRestarted {
			return io.EOF
		}
		lastLine = time.Now()
		stream, text := stdcopy.Stderr, l.Text
		switch l.Stream {
		case "stdout":
			stream = stdcopy.Stdout
		case host.Notice:
			text = "warren: " + text
		}
		if isTooLate := !until.IsZero() && l.Time.After(until); isTooLate || !wanted[stream] {
			return nil
		}
		if withTimes {
			text = l.Time.UTC().Format(logTime) + text
		}
		if err := out.writeLine(stream, text); err != nil || !o.Follow {
			return err
		}
		return w.flush()
	})
	hasNoLogYet := r.started.IsZero() && (errors.Is(err, host.ErrNotFound) || errors.Is(err, store.ErrNotFound))
	switch {
	case err == nil, hasRestarted, hasNoLogYet, errors.Is(ctx.Err(), context.DeadlineExceeded):
		return nil
	case w.hasBegun:
		_ = out.writeLine(stdcopy.Systemerr, err.Error()) // the stream is cut off anyway
	}
	return err
}

// withFirstLines moves the beginning of a log back if it is the start of the process, from which Compose follows after
// a restart. Unlike Docker, a node notes that time when the process runs, and so may have written.
func (r replica) withFirstLines(since time.Time) time.Time {
	if since.IsZero() || !since.Equal(r.started) {
		return since
	}
	if r.finished.IsZero() || r.finished.After(r.started) {
		return since.Add(-restartPause)
	}
	return r.finished.Add(since.Sub(r.finished) / 2) // the last lines of the process before may be late, too
}

// endedBefore reports whether the process that a container had is known to have ended before a time of its node.
func (a *API) endedBefore(ctx context.Context, r replica, t time.Time) bool {
	ctx, cancel := context.WithTimeout(ctx, restartPause) // logs go on without a majority
	defer cancel()
	now, err := a.cluster.Store.Get(ctx, r.object.Key())
	if err != nil {
		return false
	}
	finished := now.(*v1.Task).Status.FinishedAt
	return finished.After(r.started) && finished.Before(t)
}

// logWriter writes lines in Docker's frames, or bare for a container with a terminal.
type logWriter struct {
	w     *response
	isTTY bool
}

func (l logWriter) mediaType() string {
	if l.isTTY {
		return types.MediaTypeRawStream
	}
	return types.MediaTypeMultiplexedStream
}

func (l logWriter) writeLine(stream stdcopy.StdType, text string) error {
	var header []byte
	if !l.isTTY {
		header = binary.BigEndian.AppendUint32([]byte{byte(stream), 0, 0, 0}, uint32(len(text)+1))
	}
	_, err := l.w.Write(append(append(header, text...), '\n'))
	return err
}
