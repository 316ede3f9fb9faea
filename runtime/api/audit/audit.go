// Package audit records who changed what, in files beside the store: limited in size, rotated, and never delaying a commit. It writes only
// when somebody has changed something.
package audit

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/go-logr/logr"

	"warren.io/warren/runtime/store/durable"
)

// Limits of the files: the present one and four earlier ones.
const (
	MaxFile  = 10 << 20
	MaxFiles = 5
)

// FileName is the name of the present file. Earlier ones end in .1 (the latest) to .4.
const FileName = "audit.log"

const (
	queueSize     = 4096 // entries that wait for the disk; further ones are lost
	syncEvery     = time.Second
	followerQueue = 1024 // entries that wait for a follower, which ends if there are more
)

// Entry is a change of one object.
type Entry struct {
	Time   time.Time `json:"time"`
	Author string    `json:"author"`
	// Revision is that of the commit, or 0 if its outcome is unknown.
	Revision int64  `json:"revision"`
	Verb     string `json:"verb"` // created, changed, deleted, or words for a call
	Key      string `json:"key"`  // Service/web
	// Fields are the paths that have changed. Their values may be confidential.
	Fields []string `json:"fields,omitempty"`
}

// Log writes entries in one goroutine. It counts those that it cannot write, and logs that once.
type Log struct {
	dir    string
	log    logr.Logger
	onLost func() // called for each entry that was not written
	size   int64  // maximum size of a file

	queue chan Entry
	quit  chan struct{}
	done  chan struct{}

	mu          sync.Mutex // guards what follows, also while a line is written
	file        *os.File
	length      int64
	partialLine bool // the file may end within a line
	failing     bool
	followers   map[*follower]bool
	stopped     bool
}

// Open returns a log in a directory, which is made with the first entry. lost is called for each entry that cannot be written.
func Open(dir string, log logr.Logger, lost func()) *Log { return open(dir, log, lost, MaxFile) }

func open(dir string, log logr.Logger, lost func(), size int64) *Log {
	l := &Log{dir: dir, log: log, onLost: lost, size: size, queue: make(chan Entry, queueSize), quit: make(chan struct{}), done: make(chan struct{}), followers: map[*follower]bool{}}
	go l.run()
	return l
}

// Append queues an entry and returns at once. After Close it does nothing.
func (l *Log) Append(e Entry) {
	select {
	case l.queue <- e:
	default:
		l.onLost()
	}
}

// Close writes the queued entries and ends all followers.
func (l *Log) Close() error {
	close(l.quit)
	<-l.done
	l.mu.Lock()
	defer l.mu.Unlock()
	l.stopped = true
	for f := range l.followers {
		l.unfollow(f)
	}
	if l.file == nil {
		return nil
	}
	return l.file.Close()
}

// run writes entries as they come, and syncs the file at most once a second: after the first one, and a second later after those that came
// meanwhile.
func (l *Log) run() {
	defer close(l.done)
	var due <-chan time.Time
	var last time.Time
	for {
		select {
		case <-l.quit:
			for len(l.queue) > 0 {
				l.write(<-l.queue)
			}
			l.sync()
			return
		case e := <-l.queue:
			l.write(e)
			switch wait := syncEvery - time.Since(last); {
			case due != nil:
			case wait > 0:
				due = time.After(wait)
			default:
				last = time.Now()
				l.sync()
			}
		case <-due:
			due, last = nil, time.Now()
			l.sync()
		}
	}
}

func (l *Log) write(e Entry) {
	line, err := json.Marshal(e)
	l.mu.Lock()
	defer l.mu.Unlock()
	if err == nil {
		err = l.appendLine(append(line, '\n'))
	}
	if l.noteError(err); err != nil {
		l.onLost()
		return
	}
	l.publish(e)
}

// noteError logs the first error until something can be written again.
func (l *Log) noteError(err error) {
	if err == nil {
		l.failing = false
		return
	}
	if !l.failing {
		l.failing = true
		l.log.Error(err, "cannot write the audit log; changes continue but are not recorded", "dir", l.dir)
	}
	if l.file != nil {
		_ = l.file.Close()
		l.file = nil
	}
}

// appendLine writes one line, in a new file if the present one is full.
func (l *Log) appendLine(line []byte) error {
	if err := l.openFile(); err != nil {
		return err
	}
	if l.length > 0 && l.length+int64(len(line)) > l.size {
		if err := l.rotate(); err != nil {
			return err
		}
	}
	if l.partialLine {
		line = append([]byte("\n"), line...)
	}
	n, err := l.file.Write(line)
	l.length += int64(n)
	if l.partialLine = err != nil; err != nil {
		return fmt.Errorf("write audit log: %w", err)
	}
	return nil
}

// openFile opens the present file if necessary. After a power cut it may end within a line, which stays as it is.
func (l *Log) openFile() error {
	if l.file != nil {
		return nil
	}
	if err := os.MkdirAll(l.dir, 0o700); err != nil {
		return fmt.Errorf("write audit log: %w", err)
	}
	f, err := os.OpenFile(l.path(0), os.O_RDWR|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		return fmt.Errorf("write audit log: %w", err)
	}
	info, err := f.Stat()
	if err != nil {
		_ = f.Close()
		return fmt.Errorf("write audit log: %w", err)
	}
	l.file, l.length, l.partialLine = f, info.Size(), false
	last := make([]byte, 1)
	if l.length > 0 {
		_, err = f.ReadAt(last, l.length-1)
		l.partialLine = err != nil || last[0] != '\n'
	}
	if err := durable.SyncDir(l.dir); err != nil {
		return fmt.Errorf("write audit log: %w", err)
	}
	return nil
}

// rotate renames each file to the next one. The oldest is lost.
func (l *Log) rotate() error {
	_ = l.file.Sync()
	_ = l.file.Close()
	l.file = nil
	for i := MaxFiles - 2; i >= 0; i-- {
		if err := os.Rename(l.path(i), l.path(i+1)); err != nil && !os.IsNotExist(err) {
			return fmt.Errorf("rotate audit log: %w", err)
		}
	}
	return l.openFile()
}

func (l *Log) path(i int) string { return filePath(l.dir, i) }

func filePath(dir string, i int) string {
	if i == 0 {
		return filepath.Join(dir, FileName)
	}
	return filepath.Join(dir, fmt.Sprintf("%s.%d", FileName, i))
}

func (l *Log) sync() {
	l.mu.Lock()
	f := l.file
	l.mu.Unlock()
	if f == nil {
		return
	}
	if err := f.Sync(); err != nil { // only this goroutine closes it
		l.mu.Lock()
		defer l.mu.Unlock()
		l.noteError(fmt.Errorf("write audit log: %w", err))
	}
}
