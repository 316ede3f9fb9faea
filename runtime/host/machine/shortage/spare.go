package shortage

import v1 "warren.io/warren/apis/v1"

// SpareMemory returns what tasks can take before memory is scarce. Swap is left out: two tasks that fit only with
// it would thrash.
func SpareMemory(level Level) (bytes int64, known bool) {
	return level.Free - level.Swap - thresholdsOf(v1.SharedMemory, level.Size).floor, level.Size > 0
}

// ShareOfTasks returns how much of the space or the inodes of a disk of some size images leave free. At the floor
// itself, the next write of a task would get it stopped.
func ShareOfTasks(r v1.SharedResource, size int64) int64 { return 2 * thresholdsOf(r, size).floor }
