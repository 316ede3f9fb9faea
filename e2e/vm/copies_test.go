//go:build e2e

package vm

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strconv"
	"testing"

	"warren.io/warren/e2e/harness"
)

// roundsInPools has two pools, or the syncs of the replicas would also save the source and its baselines.
const roundsInPools = `set -e
tar -xf /dev/vdb
mount -t ext4 /dev/vda /mnt
for dir in /mnt/a /mnt/b; do
	mkdir -p $dir
	WARREN_POOL_DIR=$dir /pool.test -test.run '^TestMountsAfterPowerCut$' >/tmp/log || { cat /tmp/log; false; }
done
/blocks.test -test.run '^TestRoundsUntilPowerCut$' -source-dir /mnt/a/volumes -replicas-dir /mnt/b/volumes \
	-acknowledged %d -power-cut-seed %d`

// TestCopiesSurvivePowerCuts runs the property test of changed blocks on a machine whose power is cut again and again.
func TestCopiesSurvivePowerCuts(t *testing.T) {
	m := newTestMachine(t, "pool", "blocks")
	rounds, _ := strconv.Atoi(os.Getenv("WARREN_POWER_CUTS"))
	seed, _ := strconv.ParseUint(os.Getenv("SEED"), 10, 64)
	cuts, random := 5*cmp.Or(rounds, 2), rand.New(rand.NewPCG(seed, 0))
	last, cheapStarts := 0, 0
	for boot := range cuts + 1 {
		if err := m.Boot(); err != nil {
			t.Fatal(err)
		}
		first, checked := last+1, last+4 // by then each replica has been compared with the source
		ctx, cancel := context.WithTimeout(t.Context(), patience)
		err := m.Stream(ctx, fmt.Sprintf(roundsInPools, last, random.Uint64()), func(line string) bool {
			var cheap bool
			if _, err := fmt.Sscanf(line, "round %d is complete; cheap: %t", &last, &cheap); err != nil {
				t.Log(line)
			} else if last == first && cheap {
				cheapStarts++
			} else if last == checked {
				m.DieAtFlush(1 + random.IntN(100))
			}
			return true
		})
		cancel()
		if last < checked || !errors.Is(err, io.EOF) {
			t.Fatalf("after %d power cuts: %v\n%s", boot, err, m.Console())
		}
		t.Logf("after %d power cuts: rounds %d to %d", boot, first, last)
		if err := m.CutPower(random); err != nil {
			t.Fatal(err)
		}
	}
	if t.Logf("after %d of %d power cuts, the first round has read no table whole", cheapStarts, cuts); cheapStarts == 0 {
		t.Error("no baseline has outlasted a power cut")
	}
}

// newTestMachine returns a small machine with the tests of some packages below runtime/host/volumes.
func newTestMachine(t *testing.T, packages ...string) *Machine {
	const build = `cd ../.. && . hack/env && hack/vm/busybox || exit
		for name; do
			tags=${GOFLAGS##*-tags=}
			[ $name != blocks ] || tags=e2e,$tags # with it, the tests of pool would hide their mounts
			go test -c -ldflags='-s -w' -o "$0" -tags $tags ./runtime/host/volumes/$name || exit
		done
		cd "$0" && tar -cf payload.tar *.test`
	dir := t.TempDir()
	harness.Local(t, "sh", append([]string{"-c", build, dir}, packages...)...).Must()
	m, err := New(Config{Name: "pools", Arch: "amd64", Image: "busybox", Dir: dir, Payload: filepath.Join(dir, "payload.tar"),
		Kernel: "panic=-1 no_timer_check tsc=unstable"})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = m.Close() }) // it is usually off already
	return m
}
