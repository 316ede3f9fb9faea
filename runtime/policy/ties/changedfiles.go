package ties

import v1 "warren.io/warren/apis/v1"

// This file is how a node tells the leader of what a task has saved at its stop signal.
//
// When a deleted task with a writable Secret or Config has ended, its node looks at the files once more. If they have
// changed, it sets status.changedFiles, and keeps the Task until the leader has recorded that. The successor gets no
// other node while the Task exists, so the leader can still send it to the files.

const annotationRecorded = "warren.io/changed-files-recorded"

// MarkChangedFilesRecorded lets the node of a deleted task release it.
func MarkChangedFilesRecorded(t *v1.Task) { t.Metadata.Annotate(annotationRecorded, "true") }

// AreChangedFilesRecorded reports whether the leader has seen status.changedFiles of a deleted task.
func AreChangedFilesRecorded(t *v1.Task) bool {
	return t.Metadata.Annotations[annotationRecorded] != ""
}
