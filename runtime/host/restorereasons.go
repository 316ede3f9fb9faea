package host

// This file has what the host reports about the restore of a snapshot, and why reads.

// ReasonRestoreDeferred is the reason of the event about a volume whose snapshot is restored once its tasks are idle.
const ReasonRestoreDeferred = "RestoreDeferred"
