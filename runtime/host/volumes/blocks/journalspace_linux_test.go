package blocks

import (
	"fmt"
	"testing"
)

func TestSmallFilesReserveWhatTheyTake(t *testing.T) {
	const files = 600
	p := newPair(t, memoryDir(t), memoryDir(t))
	var most int64
	for _, text := range []string{"old", "newer"} {
		for i := range files {
			check(t, writeAt(p.path(fmt.Sprint(i)), []byte(text), 0))
		}
		p.sync()
		p.replica.Reserve = func(n int64) error {
			most = max(most, n)
			return nil
		}
	}
	if most == 0 || most >= files*Size/2 {
		t.Errorf("the round has asked for %d bytes, want less than half a block for each file", most)
	}
}
