package diskhealth

import (
	"context"
	"encoding/json"
	"os"
	"os/exec"

	v1 "warren.io/warren/apis/v1"
)

// childName is the name under which Examine runs this program.
const childName = "warren-disk-probe"

// init makes every program that can call Examine serve as its child.
func init() {
	if len(os.Args) != 2 || os.Args[0] != childName {
		return
	}
	fault, _, _ := NewWatcher(os.Args[1]).await("", false)
	_ = json.NewEncoder(os.Stdout).Encode(fault) // fails if the parent is gone
	os.Exit(0)                                   //nolint:forbidigo // this is the main function of the child
}

// Examine probes the disk of a directory once, for a command that has to end. It uses a child process, since a process
// cannot exit while one of its threads waits for a disk. If that cannot be run, no fault is known.
func Examine(ctx context.Context, dir string) v1.DiskFault {
	child := &exec.Cmd{Path: "/proc/self/exe", Args: []string{childName, dir}}
	out, err := child.StdoutPipe()
	if err != nil || child.Start() != nil {
		return v1.DiskFault{}
	}
	result := make(chan v1.DiskFault, 1)
	go func() {
		var fault v1.DiskFault
		_ = json.NewDecoder(out).Decode(&fault)
		result <- fault
		_ = child.Wait()
	}()
	select {
	case fault := <-result:
		return fault
	case <-ctx.Done():
		return v1.DiskFault{}
	}
}
