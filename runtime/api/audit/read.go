package audit

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
)

// ErrTooSlow ends a follower that is too slow.
var ErrTooSlow = errors.New("the reader fell behind; retry the request")

// Query selects entries.
type Query struct {
	Key    string // only changes of this object, like Service/web; "" for all
	Tail   int    // only the last ones; negative for all
	Follow bool   // also new ones, until the context ends
}

// follower waits for new entries.
type follower struct {
	entries chan Entry
	behind  bool
}

// publish sends an entry to all followers. The mutex is held.
func (l *Log) publish(e Entry) {
	for f := range l.followers {
		select {
		case f.entries <- e:
		default:
			f.behind = true
			l.unfollow(f)
		}
	}
}

// unfollow ends a follower. The mutex is held.
func (l *Log) unfollow(f *follower) {
	if l.followers[f] {
		delete(l.followers, f)
		close(f.entries)
	}
}

// Read calls emit for each entry, oldest first. It skips lines that are not entries, and returns an error of emit.
func (l *Log) Read(ctx context.Context, q Query, emit func(Entry) error) error {
	files, f, err := l.openAll(q.Follow)
	defer func() {
		for _, file := range files {
			_ = file.Close()
		}
	}()
	if f != nil {
		defer func() {
			l.mu.Lock()
			defer l.mu.Unlock()
			l.unfollow(f)
		}()
	}
	if err != nil {
		return err
	}
	if err := readFiles(ctx, files, q, emit); err != nil || f == nil {
		return err
	}
	for {
		select {
		case e, ok := <-f.entries:
			switch {
			case !ok && f.behind:
				return ErrTooSlow
			case !ok:
				return nil
			case q.Key != "" && e.Key != q.Key:
				continue
			}
			if err := emit(e); err != nil {
				return err
			}
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// section is what a file had at one moment.
type section struct {
	io.Reader
	io.Closer
}

// openAll opens the files as they are now, oldest first. Later entries reach the follower.
func (l *Log) openAll(follow bool) (files []section, f *follower, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for i := MaxFiles - 1; i >= 0; i-- {
		file, err := os.Open(l.path(i))
		if os.IsNotExist(err) {
			continue
		}
		if err != nil {
			return files, nil, fmt.Errorf("read audit log: %w", err)
		}
		info, err := file.Stat()
		if err != nil {
			return append(files, section{file, file}), nil, fmt.Errorf("read audit log: %w", err)
		}
		files = append(files, section{io.LimitReader(file, info.Size()), file})
	}
	if follow && !l.stopped {
		f = &follower{entries: make(chan Entry, followerQueue)}
		l.followers[f] = true
	}
	return files, f, nil
}

// readFiles emits the entries in the files. It keeps only a tail in memory.
func readFiles(ctx context.Context, files []section, q Query, emit func(Entry) error) error {
	var last []Entry
	for _, file := range files {
		in := bufio.NewScanner(file)
		in.Buffer(nil, MaxFile)
		for in.Scan() {
			e, ok := decode(in.Bytes(), q.Key)
			switch {
			case ctx.Err() != nil:
				return ctx.Err()
			case !ok:
			case q.Tail < 0:
				if err := emit(e); err != nil {
					return err
				}
			default:
				if last = append(last, e); len(last) > q.Tail {
					last = last[1:]
				}
			}
		}
		if err := in.Err(); err != nil {
			return fmt.Errorf("read audit log: %w", err)
		}
	}
	for _, e := range last {
		if err := emit(e); err != nil {
			return err
		}
	}
	return nil
}

func decode(line []byte, key string) (e Entry, ok bool) {
	if key != "" && !bytes.Contains(line, []byte(key)) {
		return e, false
	}
	err := json.Unmarshal(line, &e)
	return e, err == nil && e.Key != "" && (key == "" || e.Key == key)
}
