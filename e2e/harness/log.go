//go:build e2e

package harness

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"
)

// Log returns what warren has logged so far.
func (n *Node) Log() string {
	data, err := os.ReadFile(n.LogFile)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		n.T.Error(err)
	}
	return string(data)
}

// HasLogged reports whether a line of the log contains all words.
func (n *Node) HasLogged(words ...string) bool {
	for line := range strings.Lines(n.Log()) {
		if !slices.ContainsFunc(words, func(word string) bool { return !strings.Contains(line, word) }) {
			return true
		}
	}
	return false
}

// AwaitLog waits until a line of the log contains all words.
func (n *Node) AwaitLog(words ...string) {
	n.T.Helper()
	n.Await(fmt.Sprintf("%s logs %q", n.Name, words), func() bool { return n.HasLogged(words...) })
}

// checkLog fails the test if warren has crashed, and shows the end of the log of a failed test.
func (n *Node) checkLog() {
	log := strings.ReplaceAll(n.Log(), "panic: this test release crashes", "a test release crashes on purpose")
	for _, word := range []string{"panic: ", "DATA RACE", "goroutine 1 ["} {
		if i := strings.Index(log, word); i >= 0 {
			n.T.Errorf("%s in the log of %s: %s", word, n.Name, log[i:min(i+3000, len(log))])
		}
	}
	if n.T.Failed() && log != "" {
		n.T.Logf("end of the log of %s:\n%s", n.Name, tail(log))
	}
}

func tail(text string) string {
	lines := strings.Split(text, "\n")
	return strings.Join(lines[max(0, len(lines)-40):], "\n")
}
