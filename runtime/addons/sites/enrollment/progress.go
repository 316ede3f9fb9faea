package enrollment

import (
	"encoding/json"
	"slices"
	"strings"
	"sync"

	"warren.io/warren/runtime/addons/sites/fleet"
	"warren.io/warren/runtime/addons/sites/relay"
)

// progress reports the installation of one approval to head office. As a writer, it takes the output of a recovery.
type progress struct {
	link     *relay.BoxLink
	approval int64
	key      fleet.ProgressKey

	mu      sync.Mutex
	now     fleet.Progress
	partial string // of a line
	// fetched is set once an attempt has fetched data, so that its failure counts as a first one.
	fetched bool
	// committed is set once the approval can no longer be canceled.
	committed bool
}

// Limits that keep a report within relay.MaxProgress.
const (
	maxError = 2 << 10
	maxLine  = 400
)

func truncate(text string, size int) string {
	if len(text) > size {
		return strings.ToValidUTF8(text[:size], "") + "..."
	}
	return text
}

// update changes the progress, and reports it.
func (p *progress) update(change func(*fleet.Progress)) {
	p.mu.Lock()
	defer p.mu.Unlock()
	change(&p.now)
	p.link.Report(relay.BoxReport{
		Approval: p.approval, State: p.now.State, Installed: p.committed, Progress: sealWithinLimit(p.key, p.now),
	})
}

func (p *progress) commit() { p.update(func(*fleet.Progress) { p.committed = true }) }

func (p *progress) step(text string) {
	p.update(func(now *fleet.Progress) { now.State, now.Step, now.Error = relay.BoxInstalling, text, "" })
}

// sealWithinLimit leaves out lines that are not warnings first, since those say what was not restored.
func sealWithinLimit(key fleet.ProgressKey, p fleet.Progress) []byte {
	const omitted = "(the log of the box has more lines)"
	isWarning := func(line string) bool { return strings.HasPrefix(line, "warning:") }
	p.Error = truncate(p.Error, maxError)
	size := func(v fleet.Progress) int {
		data, _ := json.Marshal(v) // it has only strings
		return len(data)
	}
	if size(p) > relay.MaxProgress {
		p.Log = slices.DeleteFunc(slices.Clone(p.Log), func(line string) bool { return !isWarning(line) })
		p.Log = slices.Insert(p.Log, 0, omitted)
	}
	for size(p) > relay.MaxProgress && len(p.Log) > 1 {
		p.Log = p.Log[:len(p.Log)*3/4]
	}
	return key.Seal(p)
}

// begin forgets the log of the attempt before.
func (p *progress) begin() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.now.Log, p.partial, p.fetched = nil, "", false
}

// outcome returns the log of an attempt, and whether it has fetched data.
func (p *progress) outcome() (log []string, fetched bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Clone(p.now.Log), p.fetched
}

// Write implements io.Writer.
func (p *progress) Write(data []byte) (int, error) {
	p.update(func(now *fleet.Progress) {
		lines := strings.Split(p.partial+string(data), "\n")
		p.partial = lines[len(lines)-1]
		for _, line := range lines[:len(lines)-1] {
			switch line = truncate(strings.TrimRight(line, " "), maxLine); {
			case strings.HasPrefix(line, "fetching "):
				now.State, now.Step, now.Error = relay.BoxInstalling, line, ""
				p.fetched = true
			case line != "":
				now.Log = append(now.Log, line)
			}
		}
	})
	return len(data), nil
}
