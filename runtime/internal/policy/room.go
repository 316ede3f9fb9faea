package policy

import (
	"fmt"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

// A task whose image does not fit has the reason ImagePull, on which managers of all releases act. Its message tells
// this cause from others.
const (
	// NoRoom begins the error about an image that does not fit.
	NoRoom = "no space left on device for the image: "
	// RoomNeeded follows it, with the size of the image and the share of tasks.
	RoomNeeded = "it needs at least %d MiB and has to leave %d MiB for tasks"
)

// LacksRoom reports whether a task waits for an image that does not fit on the disk of its node.
func LacksRoom(t *v1.Task) bool {
	return t.Status.Reason == v1.ReasonImagePull && strings.Contains(t.Status.Message, NoRoom)
}

// RoomForImage returns how much has to be free for the image of a task that lacks room, or 0 if it has not said so.
func RoomForImage(t *v1.Task) meta.Bytes {
	_, sizes, _ := strings.Cut(t.Status.Message, NoRoom)
	var image, tasks meta.Bytes
	if _, err := fmt.Sscanf(sizes, RoomNeeded, &image, &tasks); err != nil || !LacksRoom(t) {
		return 0
	}
	return (image + tasks) << 20
}

// RoomAwaited is the message of a Retry that waits until a node has so much free space.
const RoomAwaited = "waiting until node %s has %d MiB of free disk space"

// AwaitedRoom returns for how much free space on which node a revision waits that was rolled back. retry may be nil.
func AwaitedRoom(retry *v1.Retry) (node string, free meta.Bytes, ok bool) {
	if retry == nil || len(retry.Images) == 0 {
		return "", 0, false
	}
	_, err := fmt.Sscanf(retry.Message, RoomAwaited, &node, &free)
	return node, free << 20, err == nil
}
