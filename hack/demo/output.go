package main

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"os"
	"strings"
	"sync/atomic"
	"time"
)

// logFile is outside the data directory, so that it outlives a failure.
const logFile = ".build/run.log"

func say(format string, args ...any) { fmt.Printf("make run: "+format+"\n", args...) }

// activity is what the user is waiting for.
type activity struct {
	text  string
	since time.Time
}

var current atomic.Pointer[activity]

// step announces something that may take long.
func step(text string) {
	say("%s", text)
	text, _, _ = strings.Cut(text, ",")
	current.Store(&activity{text, time.Now()})
}

// reportProgress shows that the current step is still under way.
func reportProgress(ctx context.Context) {
	const every = 20 * time.Second
	for tick := time.Tick(every); ; {
		select {
		case <-ctx.Done():
			return
		case <-tick:
		}
		if a := current.Load(); a != nil && time.Since(a.since) > every/2 {
			say("still %s (%s)", a.text, time.Since(a.since).Round(time.Second))
		}
	}
}

// prefixed returns a file for the output of programs. It copies their lines to w, each after a prefix.
func prefixed(w io.Writer, prefix string) (*os.File, error) {
	r, file, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	go func() {
		defer r.Close()
		for lines := bufio.NewReader(r); ; {
			line, err := lines.ReadString('\n')
			if err != nil {
				return
			}
			fmt.Fprint(w, prefix+line)
		}
	}()
	return file, nil
}

func endOfLog() string {
	text, _ := os.ReadFile(logFile)
	lines := strings.Split(strings.TrimSpace(string(text)), "\n")
	return "  " + strings.Join(lines[max(0, len(lines)-10):], "\n  ")
}
