//go:build e2e

package secrets

import (
	"fmt"
	"math/rand/v2"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"warren.io/warren/e2e/harness"
)

// TestRotateKeyCutOff kills warren while it encrypts many secrets again. The next start continues, and every secret can be opened at any
// time. SEED=n repeats the moments.
func TestRotateKeyCutOff(t *testing.T) {
	t.Parallel()
	seed, err := strconv.ParseUint(os.Getenv("SEED"), 10, 64)
	if err != nil {
		seed = rand.Uint64()
	}
	t.Logf("SEED=%d", seed)
	random := rand.New(rand.NewPCG(seed, 0))
	c := start(t, "m")
	m := c.Nodes[0]
	const many = 100
	var all strings.Builder
	for i := range many {
		fmt.Fprintf(&all, "---\napiVersion: warren.io/v1\nkind: Secret\nmetadata: {name: s%d}\nspec: {stringData: {text: %s-%d}}\n", i, c.canary, i)
	}
	m.Apply(all.String())
	open := func() bool {
		r := m.Feed(all.String(), "diff", "-f", "-")
		return r.OK() && r.Text() == ""
	}
	c.Await("all secrets open", open)
	for range 3 {
		cmd := m.Program(m.Binary("warrenctl"), "cluster", "rotate-key")
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		pause := time.Duration(150+random.IntN(600)) * time.Millisecond
		time.Sleep(pause) // the moment is the subject of the test
		m.KillWarren()
		_ = cmd.Process.Kill() // the command would wait for the node
		_ = cmd.Wait()
		m.Start("run")
		c.Await("all secrets open after a kill", open)
		wish, done := dataKey(m)
		t.Logf("killed after %s: key %s of %s", pause, done, wish)
		c.Await("all is sealed anew", func() bool { wish, done := dataKey(m); return wish != "" && wish == done })
		if !open() {
			t.Errorf("killed after %s, not all secrets open when they are sealed anew", pause)
		}
	}
	if out := m.Ctl("get", "secrets", "-o", "jsonpath={.items[*].metadata.generation}"); strings.Trim(out, "1 \n") != "" {
		t.Errorf("sealed anew, secrets are of generations %s", out)
	}
	c.checkLeaks("sealed anew", nil)
}

// dataKey returns the number of the requested data key, and that of the key with which everything is encrypted.
func dataKey(m *harness.Node) (wish, done string) {
	out := m.Try("get", "cluster/warren", "-o", "jsonpath={.spec.dataKey} {.status.dataKey}").Out
	wish, done, _ = strings.Cut(strings.TrimSpace(out), " ")
	return wish, done
}
