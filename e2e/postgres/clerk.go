//go:build e2e

package postgres

import (
	"bufio"
	"slices"
	"sync"
	"testing"
	"time"

	"warren.io/warren/e2e/testbed"
)

// clerkScript inserts rows with the IDs 0, 1, 2 and so on into the table sales, and prints a line for each commit.
const clerkScript = `
import sys, time, psycopg2
row, c = 0, None
while True:
    time.sleep(0.05)
    try:
        if c is None:
            db = psycopg2.connect(host="127.0.0.1", user="postgres", password=sys.argv[1], connect_timeout=3,
                                  tcp_user_timeout=3000, keepalives_idle=1, keepalives_interval=1)
            db.autocommit = True
            c = db.cursor()
            c.execute("create table if not exists sales (id int primary key)")
        c.execute("insert into sales values (%s) on conflict do nothing", (row,))
        print(row, flush=True)
        row += 1
    except psycopg2.Error:
        c = None
`

// Clerk inserts about 20 rows a second, and records when each was acknowledged. Unlike Writers it can run for hours.
type Clerk struct {
	mu    sync.Mutex
	times []time.Time
}

// StartClerk writes to port 5432 of a host until the test ends, with the programs that UnpackImage has unpacked.
func StartClerk(t *testing.T, on *testbed.Host, root string) *Clerk {
	t.Helper()
	cmd := on.Command(t.Context(), "chroot", root, "python3", "-c", clerkScript, Password)
	out, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	c := &Clerk{}
	var reader sync.WaitGroup
	reader.Go(func() {
		for lines := bufio.NewScanner(out); lines.Scan(); {
			c.mu.Lock()
			c.times = append(c.times, time.Now())
			c.mu.Unlock()
		}
		_ = cmd.Wait() // it was killed
	})
	t.Cleanup(reader.Wait)
	return c
}

// Acknowledged returns the time of each acknowledged row, by its ID.
func (c *Clerk) Acknowledged() []time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.times)
}
