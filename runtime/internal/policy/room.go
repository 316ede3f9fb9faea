package policy

import v1 "warren.io/warren/apis/v1"

// LacksRoom reports whether a task waits for an image that does not fit on the disk of its node.
func LacksRoom(t *v1.Task) bool {
	return t.Status.Reason == v1.ReasonImagePull && t.Status.RoomNeeded > 0
}
