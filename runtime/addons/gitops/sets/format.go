package sets

import (
	"bytes"

	"warren.io/warren/runtime/store/migrations"
)

// limitedHeader is a first line without meaning, which release 0.2.6 writes for a source that is limited to a project.
const limitedHeader = "limited to a project\n"

// currentText returns the stored text of a revision as encode writes it today.
func currentText(stored []byte) []byte {
	lines := bytes.Split(bytes.TrimPrefix(stored, []byte(limitedHeader)), []byte("\n"))
	for i, line := range lines {
		lines[i] = migrations.All.JSON(line)
	}
	return bytes.Join(lines, []byte("\n"))
}
