package containerd

import (
	"fmt"
	"slices"
	"strings"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
)

// warningOf returns what impairs a running container now. Events tell the same, but one that is lost would leave a
// task degraded for ever. The caller holds the lock.
func (t *table) warningOf(w *worker) v1.TaskWarning {
	if w.state.Phase != host.Running {
		return v1.TaskWarning{}
	}
	for _, share := range t.silentShares {
		if w.needsShare(share) {
			return v1.TaskWarning{Reason: host.ReasonServerSilent, Message: silenceMessage(share)}
		}
	}
	if w.hotplug.problem != "" && w.hotplug.attempt == w.state.Attempt {
		return v1.TaskWarning{Reason: reasonDeviceMissing, Message: w.hotplug.problem}
	}
	if problem := w.lanProblem(); problem != "" {
		return v1.TaskWarning{Reason: reasonLANUnavailable, Message: problem}
	}
	if w.filesProblem != "" {
		return v1.TaskWarning{Reason: host.ReasonFilesReplaced, Message: w.filesProblem}
	}
	return v1.TaskWarning{}
}

// needsShare reports whether a container uses a share, also one that was mounted with an earlier password. The caller
// holds the table's lock.
func (w *worker) needsShare(share host.Share) bool {
	if w.want == nil {
		return false
	}
	if slices.Contains(w.shares, share.ID) || mountsShare(w.want, share.ID) {
		return true
	}
	// Only the process that has started a container knows the IDs of its shares.
	hasSource := func(m v1.Mount) bool { return m.Share != nil && m.Share.Source == share.Source }
	return w.adopted && slices.ContainsFunc(w.want.Template.Mounts, hasSource)
}

// silenceMessage begins with the share, by which clients of all releases find its events.
func silenceMessage(share host.Share) string {
	effect := "reads and writes on it block until it answers"
	if strings.HasPrefix(share.Source, "//") { // a client of SMB gives up after a while, unless it is told not to
		effect = "reads and writes on it fail, and the latest writes may be lost"
	}
	return fmt.Sprintf("%s did not answer for %s; %s", share.Source, shareCheckInterval, effect)
}

func (s *servers) setSilentShares(silent []host.Share) {
	s.mu.Lock()
	changed := !slices.EqualFunc(s.silentShares, silent, func(a, b host.Share) bool { return a.ID == b.ID })
	s.silentShares = silent
	s.mu.Unlock()
	if changed {
		s.cfg.OnChange()
	}
}

func (h *Host) setFilesProblem(w *worker, problem string) {
	h.mu.Lock()
	changed := w.filesProblem != problem
	w.filesProblem = problem
	h.mu.Unlock()
	if changed {
		h.cfg.OnChange()
	}
}
