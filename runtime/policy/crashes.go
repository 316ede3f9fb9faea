package policy

// ReasonCrashing is the reason in status.warning of a task that crashes again and again, however long it runs in between.
const ReasonCrashing = "Crashing"
