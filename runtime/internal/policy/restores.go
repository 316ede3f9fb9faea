package policy

// ReasonRestoreDeferred is the reason of the event about a volume whose snapshot is restored once its tasks are idle.
const ReasonRestoreDeferred = "RestoreDeferred"
