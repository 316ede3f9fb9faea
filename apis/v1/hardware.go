package v1

// ConditionSameHardware of a Node is False while a manager runs on other hardware than it was set up on. Its disk may
// be a copy, which shares the keys of the cluster with the original. A node has it only after such a change.
const ConditionSameHardware = "SameHardware"
