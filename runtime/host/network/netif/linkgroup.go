package netif

// TaskLinkGroup is the group of the links through which tasks answer at their LAN addresses.
const TaskLinkGroup = 0x574c414e
