package containerd

import (
	"testing"

	"warren.io/warren/runtime/internal/machine/shortage"
)

func TestHostPathGrowsByWhatItsOwnerWrites(t *testing.T) {
	var d diskWatch
	for _, step := range []struct{ size, written, want int64 }{
		{100, 5, 100},
		{300, 6, 101},   // another program writes
		{350, 900, 151}, // the task appends, and overwrites
		{250, 900, 51},
		{260, 10, 51}, // it was restarted
	} {
		if got := d.chargeHostPath(shortage.Account{ID: "/var/log", Used: step.size}, step.written); got.Used != step.want {
			t.Errorf("with a size of %d and %d written, used = %d, want %d", step.size, step.written, got.Used, step.want)
		}
	}
}
