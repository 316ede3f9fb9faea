package containers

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
	if w.deviceProblem != "" {
		return v1.TaskWarning{Reason: reasonDeviceMissing, Message: w.deviceProblem}
	}
	if problem := w.lanProblem(); problem != "" {
		return v1.TaskWarning{Reason: reasonLANUnavailable, Message: problem}
	}
	if w.filesProblem != "" {
		return v1.TaskWarning{Reason: host.ReasonFilesReplaced, Message: w.filesProblem}
	}
	return v1.TaskWarning{}
}

// setProblem sets one of the worker's causes for a warning.
func (w *worker) setProblem(field *string, problem string) {
	w.h.mu.Lock()
	changed := *field != problem
	*field = problem
	w.h.mu.Unlock()
	if changed {
		w.h.cfg.OnChange()
	}
}
