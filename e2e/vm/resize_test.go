//go:build e2e

package vm

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"testing"
)

const resizeImage = `set -e
tar -xf /dev/vdb
mount -t ext4 /dev/vda /mnt
mkdir -p /mnt/pool && sync
WARREN_POOL_DIR=/mnt/pool WARREN_STEPS=%d /xfsimage.test -test.run '^TestResizesUntilPowerCut$'`

// TestResizeSurvivesPowerCuts matters on this machine's Linux 6.1, which cannot replay every log of an XFS that has grown.
func TestResizeSurvivesPowerCuts(t *testing.T) {
	const cuts = 6
	m, random, last := newTestMachine(t, "xfsimage"), rand.New(rand.NewPCG(1, 1)), 0
	for boot := range cuts + 1 {
		if err := m.Boot(); err != nil {
			t.Fatal(err)
		}
		armed := false
		ctx, cancel := context.WithTimeout(t.Context(), patience)
		err := m.Stream(ctx, fmt.Sprintf(resizeImage, last), func(line string) bool {
			if _, err := fmt.Sscanf(line, "step %d is complete", &last); err != nil {
				t.Log(line)
			} else if last == boot+1 {
				m.DieAtFlush(1 + random.IntN(20))
				armed = true
			}
			return true
		})
		cancel()
		if !armed || !errors.Is(err, io.EOF) {
			t.Fatalf("after %d power cuts: %v\n%s", boot, err, m.Console())
		}
		if err := m.CutPower(random); err != nil {
			t.Fatal(err)
		}
	}
}
