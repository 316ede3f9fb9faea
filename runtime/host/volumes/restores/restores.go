// Package restores has what the host reports about the restore of a snapshot, and why reads.
package restores

// ReasonDeferred is the reason of the event about a volume whose snapshot is restored once its tasks are idle.
const ReasonDeferred = "RestoreDeferred"
