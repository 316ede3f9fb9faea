package shims

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
)

func TestChoiceOfShim(t *testing.T) {
	series := func(format string, n int) (names string) {
		for i := range n {
			names += fmt.Sprintf(format, i) + " "
		}
		return names
	}
	for _, c := range []struct{ name, containers, want string }{
		{"services fill a shim", series("s%d-1-1", 20), "00000000001111111111"},
		{"replicas alternate", series("a-%d-1", 21), "010101010101010101012"},
		{"pairs need only two", "a-1-1 a-2-1 b-1-1 b-2-1", "0101"},
		{"an update keeps replicas apart", "a-1-1 a-2-1 a-2-2 a-1-2", "0110"},
		{"a sidecar joins its task", series("s%d-1-1", 11) + "s0-1-1_proxy", "000000000010"},
		{"a shim gets old", strings.Repeat("a-1-1 ", shimStarts+1), strings.Repeat("0", shimStarts) + "1"},
	} {
		var pool shimPool
		start := func() (*sharedShim, error) { return &sharedShim{socket: strconv.Itoa(len(pool.all))}, nil }
		got := ""
		for name := range strings.FieldsSeq(c.containers) {
			task, _, _ := strings.Cut(name, "_")
			parts := strings.Split(task, "-")
			slot, _ := strconv.Atoi(parts[1])
			socket, err := pool.join(name, shimMember{task: task, service: parts[0], slot: slot}, start)
			if err != nil {
				t.Fatal(err)
			}
			got += socket
		}
		if got != c.want {
			t.Errorf("%s: shims = %s, want %s", c.name, got, c.want)
		}
	}
}
