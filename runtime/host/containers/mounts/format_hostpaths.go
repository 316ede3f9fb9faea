package mounts

import (
	"os"
	"slices"
	"strings"
	"sync"

	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/internal/osfile"
	"warren.io/warren/runtime/store/durable"
)

// Releases before 0.2.2 made no marks, so an empty host path of theirs would pass for lost data. No migration can make
// the marks: they are for the paths of the desired tasks, whose disks may come late.

// Init finds out whether tasks have run here under a release that made no marks. It has to be called before the host
// makes bin, the directory of its programs.
func (p *HostPaths) Init(bin string) { p.lacksHostPathMarks = p.predatesHostPathMarks(bin) }

func (p *HostPaths) predatesHostPathMarks(bin string) bool {
	if _, err := os.Stat(p.hostPathMarks()); err == nil {
		return osfile.Exists(p.pendingHostPaths())
	}
	if _, err := os.Stat(bin); err == nil {
		return true
	}
	_ = os.MkdirAll(p.hostPathMarks(), 0o700) // the next directory reports a disk that takes none
	return false
}

// MarkEarlier records the host paths of the first desired tasks after an upgrade. Calls must not overlap.
func (p *HostPaths) MarkEarlier(want map[string]*host.Task) {
	if !p.lacksHostPathMarks {
		return
	}
	p.lacksHostPathMarks = false
	var names []string
	for _, t := range want {
		names = append(names, t.Template.DataPaths()...)
	}
	go p.markHostPaths(names) // nobody waits, since a disk on a server may never answer
}

// pendingHostPaths returns the file that lists the paths of an earlier release until all have their marks.
func (p *HostPaths) pendingHostPaths() string { return p.hostPathMarks() + ".pending" }

// markHostPaths prefers the paths of an interrupted start, since a task that has come later may wait for its data.
func (p *HostPaths) markHostPaths(names []string) {
	pending := p.pendingHostPaths()
	if earlier, _ := readLines(pending); earlier != nil {
		names = slices.DeleteFunc(earlier, func(name string) bool { return name == "" })
	} else if err := durable.Write(pending, []byte(strings.Join(names, "\n"))); err != nil {
		p.Log.Error(err, "cannot list the host paths of the earlier release")
	}
	// Also without host paths, or the next start would trust a task that waits for its data by then.
	_ = os.MkdirAll(p.hostPathMarks(), 0o700)
	var marking sync.WaitGroup
	for _, name := range names {
		marking.Go(func() { p.rememberHostPath(name) })
	}
	marking.Wait()
	_ = os.Remove(pending) // or the next start marks them again
}
