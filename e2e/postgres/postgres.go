//go:build e2e

// Package postgres writes rows to a real PostgreSQL, that of manifests/examples/notes, and records which were acknowledged.
package postgres

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os/exec"
	"sync/atomic"
	"testing"

	"warren.io/warren/e2e/harness"
	"warren.io/warren/e2e/testbed"
)

const (
	// Image is the archive of the example's image.
	Image = "../../.build/notes.tar"
	// Password is that of the example's database.
	Password = "correct horse"
)

// BuildImage builds Image, unless it is up to date.
func BuildImage(t *testing.T) {
	t.Helper()
	harness.Local(t, "../../hack/notes-image").Must()
}

// UnpackImage builds and unpacks the image, for clients that run outside of tasks.
func UnpackImage(t *testing.T) (root string) {
	t.Helper()
	BuildImage(t)
	root = t.TempDir()
	harness.Local(t, "sh", "-c", `tar -xOf "$0" layer.tar | tar -x -C "$1"`, Image, root).Must()
	return root
}

// writerScript inserts rows, each in its own commit, prints the acknowledged ones, and repeats a row until it is acknowledged.
const writerScript = `
import os, sys, threading, time, psycopg2
where = dict(host="127.0.0.1", port=5432, user="postgres", password=sys.argv[1], connect_timeout=3, tcp_user_timeout=3000)
def write(client):
    row, c = 0, None
    while True:
        try:
            if c is None:
                db = psycopg2.connect(**where)
                db.autocommit = True
                c = db.cursor()
                c.execute("create table if not exists rows%d (id int primary key)" % client)
            c.execute("insert into rows%d values (%%s) on conflict do nothing" % client, (row,))
            os.write(1, b"%d %d\n" % (client, row))
            row += 1
        except psycopg2.Error:
            c = None
            time.sleep(0.1)
for client in range(8):
    threading.Thread(target=write, args=(client,)).start()
`

// Writers insert rows into the database at port 5432 of a host, until the test ends.
type Writers struct {
	cmd          *exec.Cmd
	acknowledged [8]atomic.Int64
	ended        chan struct{}
}

// StartWriters starts writers with the programs that UnpackImage has unpacked.
func StartWriters(t *testing.T, on *testbed.Host, root string) *Writers {
	t.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	c := &Writers{cmd: on.Command(ctx, "chroot", root, "python3", "-c", writerScript, Password), ended: make(chan struct{})}
	var complaints bytes.Buffer
	c.cmd.Stderr = &complaints
	out, err := c.cmd.StdoutPipe()
	if err == nil {
		err = c.cmd.Start()
	}
	if err != nil {
		cancel()
		t.Fatal(err)
	}
	go func() {
		defer close(c.ended)
		for lines := bufio.NewScanner(out); lines.Scan(); {
			var client, row int64
			if _, err := fmt.Sscan(lines.Text(), &client, &row); err == nil {
				c.acknowledged[client].Store(row + 1)
			}
		}
		_, _ = io.Copy(io.Discard, out)
	}()
	t.Cleanup(func() {
		c.Stop()
		cancel()
		if t.Failed() {
			t.Logf("the clients said: %s", complaints.String())
		}
	})
	return c
}

// Stop kills the writers.
func (c *Writers) Stop() {
	_ = c.cmd.Process.Kill()
	<-c.ended
	_ = c.cmd.Wait()
}

// Acknowledged returns the number of acknowledged rows.
func (c *Writers) Acknowledged() (n int64) {
	for i := range c.acknowledged {
		n += c.acknowledged[i].Load()
	}
	return n
}

// CheckRows fails the test if an acknowledged row is missing. The function ask runs a query.
func (c *Writers) CheckRows(t *testing.T, ask func(query string) string) {
	t.Helper()
	for i := range c.acknowledged {
		acknowledged, kept := c.acknowledged[i].Load(), int64(0)
		answer := ask(fmt.Sprintf("select count(*) from rows%d where id < %d", i, acknowledged))
		if err := json.Unmarshal([]byte(answer), &kept); err != nil || kept != acknowledged {
			t.Errorf("client %d: %s of %d rows that were acknowledged are there", i, answer, acknowledged)
		}
	}
}
