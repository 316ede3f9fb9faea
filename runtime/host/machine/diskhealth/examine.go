package diskhealth

import (
	"context"
	"encoding/json"
	"os"
	"os/exec"

	v1 "warren.io/warren/apis/v1"
)

// The names under which this program probes a disk. The arguments are a directory and a probeState in JSON.
const (
	childName        = "warren-disk-probe"
	volumesChildName = "warren-volumes-probe"
)

// probeState is what a child has found, and the next one starts from.
type probeState struct {
	Fault v1.DiskFault `json:"fault"`
	// Suspect means that only a test write shows that the disk works.
	Suspect bool `json:"suspect"`
	// Writes and InFlight are the counters of disk.
	Writes   uint64 `json:"writes"`
	InFlight uint64 `json:"inFlight"`
}

// init makes every program that can call Examine serve as its child.
func init() {
	if len(os.Args) != 3 || os.Args[0] != childName && os.Args[0] != volumesChildName {
		return
	}
	w := NewWatcher(os.Args[1])
	if os.Args[0] == volumesChildName {
		w.probe = w.disk.probeVolumes
	}
	var last probeState
	if json.Unmarshal([]byte(os.Args[2]), &last) == nil {
		_ = json.NewEncoder(os.Stdout).Encode(w.probeAfter(last)) // fails if the parent is gone
	}
	os.Exit(0) //nolint:forbidigo // this is the main function of the child
}

// probeAfter probes once, in continuation of another process.
func (w *Watcher) probeAfter(last probeState) probeState {
	w.disk.writes, w.disk.inFlight = last.Writes, last.InFlight
	fault, stalled, _ := w.await(last.Fault.Reason, last.Suspect)
	next := probeState{Fault: fault, Suspect: fault.Reason != ""}
	if !stalled { // or the probe still has the counters
		next.Writes, next.InFlight = w.disk.writes, w.disk.inFlight
	}
	return next
}

// Examine probes the disk of a directory once, for a command that has to end. It uses a child process, since a process
// cannot exit while one of its threads waits for a disk. If that cannot be run, no fault is known.
func Examine(ctx context.Context, dir string) v1.DiskFault {
	return examine(ctx, childName, dir)
}

func examine(ctx context.Context, name, dir string) v1.DiskFault {
	if state, _ := probeInChild(ctx, name, dir, probeState{}); state != nil {
		return state.Fault
	}
	return v1.DiskFault{}
}

// executable is this program. Tests replace it.
var executable = "/proc/self/exe"

// probeInChild returns nil if the child gives no answer. It also returns a channel that is closed when the child is
// gone, for which the disk has to respond.
func probeInChild(ctx context.Context, name, dir string, last probeState) (*probeState, <-chan struct{}) {
	result, gone := make(chan *probeState, 1), make(chan struct{})
	go func() {
		defer close(gone)
		defer close(result)
		arg, err := json.Marshal(last)
		if err != nil {
			return
		}
		child := &exec.Cmd{Path: executable, Args: []string{name, dir, string(arg)}}
		out, err := child.StdoutPipe()
		if err != nil || child.Start() != nil {
			return
		}
		var next probeState
		if json.NewDecoder(out).Decode(&next) == nil {
			result <- &next
		}
		_ = child.Wait()
	}()
	select {
	case next := <-result:
		return next, gone
	case <-ctx.Done():
		return nil, gone
	}
}
