//go:build e2e

package cluster

import (
	"context"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
	"warren.io/warren/e2e/postgres"
)

// postgresWithLog is PostgreSQL with a volume for its WAL. Small segments are recycled at each checkpoint, so the tables
// of one moment do not start with the log of another.
const postgresWithLog = `apiVersion: warren.io/v1
kind: Secret
metadata: {name: db}
spec: {stringData: {password: ` + postgres.Password + `}}
---
apiVersion: warren.io/v1
kind: Volume
metadata: {name: data}
---
apiVersion: warren.io/v1
kind: Volume
metadata: {name: wal}
---
apiVersion: warren.io/v1
kind: Service
metadata: {name: db}
spec:
  image: warren.io/notes:1
  user: postgres
  command: [sh, -ec]
  args:
    - |
      cd /var/lib/postgresql
      if [ ! -e data ]; then
        initdb --pgdata new --waldir /var/log/postgresql/wal --wal-segsize 1 --pwfile /run/secrets/db/password --auth-host scram-sha-256
        echo 'host all all all scram-sha-256' >>new/pg_hba.conf
        mv new data
      fi
      exec postgres -D data -c listen_addresses='*' -c unix_socket_directories=/tmp -c min_wal_size=2MB
  mounts:
    - {path: /var/lib/postgresql, volume: data}
    - {path: /var/log/postgresql, volume: wal}
    - {secret: db}
  ports: [{port: 5432, publish: Cluster}]
  readiness: {tcp: {port: 5432}}
  restart: {delay: 100ms}
  stopSignal: SIGINT
`

const checkpointScript = `
import sys, time, psycopg2
db = psycopg2.connect(host="127.0.0.1", user="postgres", password=sys.argv[1])
db.autocommit = True
while True:
    db.cursor().execute("select pg_switch_wal()")
    db.cursor().execute("checkpoint")
    time.sleep(0.05)
`

// TestBackupsOfDatabaseWithLog restores ROUNDS backups to a target, a file and a snapshot, all made under load and
// forced checkpoints. Each starts, and has the rows that were acknowledged before it and none from after it.
func TestBackupsOfDatabaseWithLog(t *testing.T) {
	t.Parallel()
	root, c := postgres.UnpackImage(t), harness.New(t)
	m := c.Add("m")
	m.StartCluster()
	m.AwaitCtl("image", "import", postgres.Image)
	m.Apply(postgresWithLog, "--wait")
	ask := func(query string) (string, error) {
		r := m.Try("exec", "service/db", "psql", "-At", "-c", query)
		return strings.TrimSpace(r.Out), r.Err
	}
	writers := postgres.StartWriters(t, m.Host, root)
	goOn := func() int64 {
		was := writers.Acknowledged()
		c.Await("rows are written", func() bool { return writers.Acknowledged() >= was+200 })
		return writers.Acknowledged()
	}
	goOn()
	load, stopLoad := context.WithCancel(t.Context())
	var checkpoints sync.WaitGroup
	defer checkpoints.Wait()
	defer stopLoad()
	checkpoints.Go(func() {
		cmd := m.Host.Command(load, "chroot", root, "python3", "-c", checkpointScript, postgres.Password)
		if err := cmd.Run(); load.Err() == nil {
			t.Errorf("the checkpoints have ended: %v", err)
		}
	})

	site := backedUpSite{Cluster: c, m: m}
	site.applyTarget("stick", "node://m", "keep: {last: 30}", nil)
	passphrase := filepath.Join(t.TempDir(), "passphrase")
	harness.Must(site.T, os.WriteFile(passphrase, []byte("correct horse battery"), 0o600))
	type backup struct {
		restore     []string
		least, most int64
	}
	var backups []backup
	take := func(backUp func() (restore []string)) {
		least := goOn()
		restore := backUp()
		backups = append(backups, backup{restore, least, goOn() + 8}) // each writer may have a commit under way
	}
	for range number("ROUNDS", 4) {
		take(func() []string {
			m.Ctl("backup", "run", "stick")
			for _, s := range harness.Items[v1.BackupSeries](m, "backupseries") {
				if s.Spec.Volume == "wal" {
					return []string{"wal", "--from", "backuptarget/stick", "--backup", s.Status.Found.ID}
				}
			}
			t.Fatal("wal has no series")
			return nil
		})
	}
	take(func() []string {
		m.Ctl("volume", "snapshot", "data", "loaded")
		return []string{"data", "loaded"}
	})
	take(func() []string {
		files := strings.Fields(m.Ctl("volume", "backup", "data", "--to-node", "m", "--passphrase-file", passphrase))
		return []string{"data", "--from", files[0], "--passphrase-file", passphrase}
	})
	stopLoad()
	writers.Stop()
	twoForEachBackup := "select checkpoints_req >= " + strconv.Itoa(2*len(backups)) + " from pg_stat_bgwriter"
	if forced, _ := ask(twoForEachBackup); forced != "t" {
		t.Fatalf("too few checkpoints were forced: %q", forced)
	}

	var counts []string
	for client := range 8 {
		counts = append(counts, "(select count(*) from rows"+strconv.Itoa(client)+")")
	}
	for i, b := range backups {
		if out := m.Ctl(append([]string{"volume", "restore"}, b.restore...)...); strings.Count(out, " restored ") != 2 {
			t.Fatalf("restore %q has not restored both volumes:\n%s", b.restore, out)
		}
		var rows int64
		c.Await("the database starts from backup "+strconv.Itoa(i), func() bool {
			answer, _ := ask("select " + strings.Join(counts, " + "))
			rows, _ = strconv.ParseInt(answer, 10, 64)
			return rows > 0
		})
		t.Logf("%q starts with %d rows", b.restore, rows)
		if rows < b.least || rows > b.most {
			t.Errorf("backup %d has %d rows, want %d to %d", i, rows, b.least, b.most)
		}
		for aside := range strings.FieldsSeq(m.Ctl("volume", "snapshots", "data", "-o", "name")) {
			if strings.HasPrefix(aside, "data@before-") {
				m.Ctl("volume", "rm", aside)
			}
		}
	}
}
