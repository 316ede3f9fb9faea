package backup

import (
	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/policy/health"
)

// LocalDataWarnings names the data of a recovered state that no backup has.
func LocalDataWarnings(objects []meta.Object) (lines []string) {
	for _, d := range health.LocalDataOf(health.Input{Snapshot: control.NewSnapshot(v1.Kinds, objects, 0)}) {
		lines = append(lines, d.Describe("is in no backup, and is lost unless its node still has it"))
	}
	return lines
}
