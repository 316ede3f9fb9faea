//go:build e2e

package cluster

import (
	"strings"
	"testing"

	"warren.io/warren/e2e/harness"
	"warren.io/warren/e2e/postgres"
)

// databaseWithLog is PostgreSQL with a volume for its WAL. Its task keeps rewriting a table and forcing checkpoints, which
// recycle the WAL that older tables would need. It also counts in a file on each volume, and stays down if those differ.
const databaseWithLog = `
apiVersion: warren.io/v1
kind: Volume
metadata: {name: notes-db}
spec: {node: a}
---
apiVersion: warren.io/v1
kind: Volume
metadata: {name: notes-wal}
spec: {node: a, owner: Task}
---
apiVersion: warren.io/v1
kind: Service
metadata: {name: notes-db}
spec:
  image: warren.io/notes:1
  user: postgres
  command:
    - bash
    - -ec
    - |
      cd /var/lib/postgresql
      touch count /wal/count
      ahead=$(expr $(wc -l </wal/count) - $(wc -l <count)) || true
      [ $ahead = 0 ] || [ $ahead = 1 ] || { echo "the volumes are $ahead counts apart"; exit 1; }
      cp count /wal/count.new && mv /wal/count.new /wal/count
      if [ ! -e data ]; then
        rm -rf new /wal/log
        echo '` + postgres.Password + `' >/tmp/password
        initdb -D new --waldir /wal/log -U postgres --pwfile /tmp/password --auth-local peer --auth-host scram-sha-256 --locale C.UTF-8 --wal-segsize 1
        echo 'host all all all scram-sha-256' >>new/pg_hba.conf
        sync && mv new data
      fi
      rm -f /tmp/never && mkfifo /tmp/never
      while :; do echo >>/wal/count; echo >>count; read -t 0.005 <>/tmp/never || true; done &
      while sleep 0.3; do
        psql -q -c 'create table if not exists ballast as select id, 0 as n from generate_series(1, 5000) id' \
          -c 'update ballast set n = n + 1' -c 'select pg_switch_wal()' -c checkpoint >/dev/null 2>&1 || true
      done &
      exec postgres -D data -c listen_addresses='*' -c unix_socket_directories=/tmp -c min_wal_size=2MB -c max_wal_size=8MB
  mounts:
    - {path: /var/lib/postgresql, volume: notes-db}
    - {path: /wal, volume: notes-wal}
  ports: [{port: 5432, publish: Cluster}]
  readiness: {tcp: {port: 5432}}
  stopSignal: SIGINT
`

// TestDatabaseWithTwoVolumesFailsOver has ROUNDS failovers under load. After each the database starts, and is consistent.
func TestDatabaseWithTwoVolumesFailsOver(t *testing.T) {
	t.Parallel()
	s := startFailoverSiteWith(t, nil, func(a *harness.Node) {
		a.Apply(databaseWithLog)
		a.AwaitTasks(1, "a")
	}, "notes-db", "notes-wal")
	for round := range number("ROUNDS", 2) {
		s.failOver(nodeFaults[round%len(nodeFaults)])
		db, wal := s.status().Standby.Failover, s.witness.VolumeStatus("notes-wal").Standby.Failover
		if !db.Time.Equal(wal.Time) {
			t.Errorf("the volumes have failed over at %s and at %s", db.Time, wal.Time)
		}
		task := harness.TasksOn(s.active.ReadyTasks(), s.active.Name)[0].Metadata.Name
		got := s.active.Ctl("exec", task, "psql", "-At", "-c", "select count(*), count(distinct n), min(n) > 0 from ballast")
		if strings.TrimSpace(got) != "5000|1|t" {
			t.Fatalf("after failover %d, the table has %q, want 5000 rows with one number", round+1, got)
		}
	}
}
