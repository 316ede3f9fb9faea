package target

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"strings"
	"time"
)

// Options are the settings of Open. The zero value has no credentials and no limit.
type Options struct {
	Credentials Credentials
	// BytesPerSecond limits each direction, for all calls together.
	BytesPerSecond int64
	// Counters may be nil, or shared by several targets.
	Counters *Counters
	// Timeout is how long a server may be silent; a minute by default. It does not limit a transfer that advances.
	Timeout time.Duration
	// RetryDelay is the longest pause before the first retry, and doubles with each; a second by default.
	RetryDelay time.Duration
	// Visiting means that this machine does not back up there, so it will not miss the disk of a directory.
	Visiting bool
}

// Open returns the target at a location. It checks the form of the credentials, but neither connects nor writes.
func Open(l Location, o Options) (Target, error) {
	o.Counters = cmp.Or(o.Counters, new(Counters))
	o.Timeout = cmp.Or(o.Timeout, time.Minute)
	c := &client{location: l, counters: o.Counters, retryDelay: cmp.Or(o.RetryDelay, time.Second)}
	var err error
	switch l.Kind {
	case Directory:
		c.backend = files{&directory{path: l.Path, link: newLink(o), visiting: o.Visiting}, new(sweeper)}
	case S3:
		c.backend, err = newBucket(l, o)
	case SFTP:
		c.backend, err = newSFTP(l, o)
	default:
		err = errors.New("this target can be reached only from within its cluster")
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", l, err)
	}
	if b, ok := c.backend.(*bucket); ok && !l.VersionAt.IsZero() {
		c.backend = &pastBucket{bucket: b, at: l.VersionAt}
	}
	return c, nil
}

// backend makes single attempts, with names that are valid.
type backend interface {
	put(ctx context.Context, name string, data []byte) error
	get(ctx context.Context, name string, offset, length int64) ([]byte, error)
	// list returns one page, and the cursors of further ones. The first cursor is "".
	list(ctx context.Context, folder, cursor string) (page []Object, more []string, err error)
	remove(ctx context.Context, name string) error
	Close() error
}

// client adds to a backend what all targets have in common.
type client struct {
	backend
	location   Location
	counters   *Counters
	retryDelay time.Duration
}

var errTooLarge = fmt.Errorf("the object is larger than %d MiB", MaxSize>>20)

// Put implements Target.
func (c *client) Put(ctx context.Context, name string, data []byte) error {
	if err := CheckName(name); err != nil {
		return err
	}
	return c.retry(ctx, "write "+name, func() error {
		if len(data) > MaxSize {
			return errTooLarge
		}
		return c.put(ctx, name, data)
	})
}

// Get implements Target.
func (c *client) Get(ctx context.Context, name string, offset, length int64) (data []byte, err error) {
	if err := CheckName(name); err != nil {
		return nil, err
	}
	if offset < 0 || length < All || length > MaxSize {
		return nil, fmt.Errorf("read %s: %d bytes at %d are not a valid range", name, length, offset)
	}
	err = c.retry(ctx, "read "+name, func() (err error) {
		data, err = c.get(ctx, name, offset, length)
		return err
	})
	return data, err
}

// List implements Target.
func (c *client) List(ctx context.Context, folder string, each func(Object) error) error {
	folder = strings.TrimSuffix(folder, "/")
	if err := CheckName(folder); err != nil && folder != "" {
		return err
	}
	seen := map[string]bool{}
	for cursors := []string{""}; len(cursors) > 0; cursors = cursors[1:] {
		if seen[cursors[0]] {
			return fmt.Errorf("%s: list %s/: the server's pages do not advance", c.location, folder)
		}
		seen[cursors[0]] = true
		var page []Object
		var more []string
		err := c.retry(ctx, "list "+folder+"/", func() (err error) {
			page, more, err = c.list(ctx, folder, cursors[0])
			return err
		})
		if err != nil {
			return err
		}
		cursors = append(cursors, more...)
		for _, o := range page {
			if CheckName(o.Name) != nil {
				continue
			}
			if err := each(o); err != nil {
				return err
			}
		}
	}
	return nil
}

// Delete implements Target.
func (c *client) Delete(ctx context.Context, name string) error {
	if err := CheckName(name); err != nil {
		return err
	}
	err := c.retry(ctx, "delete "+name, func() error { return c.remove(ctx, name) })
	if errors.Is(err, ErrNotFound) {
		return nil
	}
	return err
}

// transientError marks an error after which another attempt may succeed.
type transientError struct{ error }

func (e transientError) Unwrap() error { return e.error }

// interrupted returns the error for a connection that has failed.
func interrupted(cause error) error {
	// The local port would make each failure look like a new one.
	if op, ok := errors.AsType[*net.OpError](cause); ok && op.Source != nil {
		cause = op.Err
	}
	return transientError{fmt.Errorf("%w: %w", ErrUnreachable, cause)}
}

func denied(format string, args ...any) error {
	return fmt.Errorf("%w: %s", ErrDenied, fmt.Sprintf(format, args...))
}

// attempts returns how often a call is made that fails with this error.
func attempts(err error) int {
	switch {
	case !errors.As(err, new(transientError)):
		return 1
	case errors.Is(err, os.ErrDeadlineExceeded), errors.Is(err, context.DeadlineExceeded):
		return 2 // each has taken long
	case errors.Is(err, ErrThrottled):
		return 7
	}
	return 5
}

func (c *client) retry(ctx context.Context, what string, attempt func() error) error {
	delay := c.retryDelay
	for n := 1; ctx.Err() == nil; n++ {
		c.counters.Requests.Add(1)
		err := attempt()
		if err == nil {
			return nil
		}
		if ctx.Err() != nil {
			break
		}
		if n >= attempts(err) {
			return fmt.Errorf("%s: %s: %w", c.location, what, err)
		}
		select {
		case <-time.After(delay - rand.N(delay)/2): // sites that were throttled together do not return together
			c.counters.Retries.Add(1)
			delay *= 2
		case <-ctx.Done():
			return fmt.Errorf("%s: %s: %w (%w)", c.location, what, err, ctx.Err())
		}
	}
	return fmt.Errorf("%s: %s: %w", c.location, what, ctx.Err())
}
