package containerd

import (
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
)

// warning returns what impairs a running container now. Events tell the same, but one that is lost would leave a
// task degraded for ever. The caller holds the lock.
func (w *worker) warning() v1.TaskWarning {
	if w.state.Phase != host.Running {
		return v1.TaskWarning{}
	}
	if problem := w.h.shares.Warning(w.name, w.want); problem != "" {
		return v1.TaskWarning{Reason: host.ReasonServerSilent, Message: problem}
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

func (h *Host) setFilesProblem(w *worker, problem string) {
	h.mu.Lock()
	changed := w.filesProblem != problem
	w.filesProblem = problem
	h.mu.Unlock()
	if changed {
		h.cfg.OnChange()
	}
}
