package host

// ReasonRenumbered is the reason of an attempt that its node has ended to move to other networks. Like ReasonLost, it
// is neither a result nor a fault of the task.
const ReasonRenumbered = "Renumbered"
