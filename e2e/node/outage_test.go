//go:build e2e

package node

import (
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
	"warren.io/warren/e2e/postgres"
	"warren.io/warren/runtime/addons/gitops/git/gittest"
)

// awaitPage asks a published port as a customer does, until the answer contains a text.
func awaitPage(w *harness.Node, url, text string) {
	w.T.Helper()
	c := &http.Client{Timeout: 3 * time.Second, Transport: &http.Transport{DialContext: w.Dial, DisableKeepAlives: true}}
	w.Await(url+" answers with "+text, func() bool {
		a := harness.Fetch(c, url)
		return a.Err == nil && a.Code == http.StatusOK && strings.Contains(a.Body, text)
	})
}

// postgresShop is a database, a one-shot migration, and a shop that exits without its database or with another schema.
const postgresShop = `apiVersion: warren.io/v1
kind: Volume
metadata: {name: notes-db}
---
apiVersion: warren.io/v1
kind: Service
metadata: {name: notes-db}
spec:
  image: warren.io/notes:1
  user: postgres
  command: [database, /var/lib/postgresql, /run/secrets/db/password]
  mounts: [{path: /var/lib/postgresql, volume: notes-db}, {secret: db}]
  ports: [{port: 5432}]
  readiness: {exec: {command: [psql, -d, postgres, -c, select 1]}, interval: 1s, timeout: 10s, retries: 1}
  restart: {delay: 100ms, maxDelay: 1s}
  stopSignal: SIGINT
---
apiVersion: warren.io/v1
kind: Service
metadata: {name: migrate}
spec:
  image: warren.io/notes:1
  command: [psql, -h, notes-db, -U, postgres, -c, %[1]q]
  env: [{name: PGPASSWORD, secret: db, key: password}]
  restart: {policy: OnFailure}
  dependsOn: [{service: notes-db}]
---
apiVersion: warren.io/v1
kind: Service
metadata: {name: shop}
spec:
  image: warren.io/notes:1
  env: [{name: PGPASSWORD, secret: db, key: password}]
  ports: [{port: 8080, publish: Cluster, hostPort: 8072}]
  readiness: {tcp: {port: 8080}}
  restart: {delay: 100ms, maxDelay: 500ms}
  stopSignal: SIGINT
  dependsOn: [{service: notes-db}, {service: migrate, condition: Completed}]
  command:
    - python3
    - -c
    - |
      import http.server, psycopg2
      db = psycopg2.connect(host="notes-db", user="postgres", connect_timeout=2)
      db.autocommit = True
      sql = db.cursor()
      sql.execute("select %[2]s from sales")

      class Sell(http.server.BaseHTTPRequestHandler):
          def do_GET(self):
              sql.execute("insert into sales (item, %[2]s) values (%%s, 1) on conflict do nothing", (self.path[1:],))
              self.send_response(200)
              self.end_headers()
              self.wfile.write(b"sold for %[2]s")

      class Shop(http.server.HTTPServer):
          def service_actions(self):
              sql.execute("select 1")

      Shop(("", 8080), Sell).serve_forever()
`

// TestShopSellsAfterOutage deploys a migration from git, and takes PostgreSQL away while that commit is on probation.
// Neither the shop nor the migration of the commit before can work with the new table.
func TestShopSellsAfterOutage(t *testing.T) {
	t.Parallel()
	postgres.BuildImage(t)
	w := startNode(t)
	w.Ctl("image", "import", postgres.Image)
	office, repo := newHeadOffice(w, ""), gittest.Serve(t, w.Listen("127.0.0.1:0"))
	push := func(migration, column string) string {
		return repo.Commit(map[string]string{"shop.yaml": fmt.Sprintf(postgresShop, migration, column)})
	}
	sell := func(item, column string) { awaitPage(w, "http://127.0.0.1:8072/"+item, "sold for "+column) }
	source := func() v1.GitSourceStatus { return harness.First[v1.GitSource](w, "gitsources").Status }

	push("create table sales (item text primary key, euros int)", "euros")
	w.Ctl("create", "secret", "db", "--from-literal", "password="+postgres.Password)
	w.Ctl("create", "secret", "login", "--from-literal", "username=anna", "--from-literal", "password=secret")
	w.Apply("apiVersion: warren.io/v1\nkind: GitSource\nmetadata: {name: site}\n" +
		"spec: {url: " + strconv.Quote(repo.URL) + ", interval: 1h, credentials: login}\n")
	w.Ctl("gitops", "sync", "site", "--wait")
	sell("apple", "euros")
	migrated := push("alter table sales rename euros to cents", "cents")
	w.Ctl("gitops", "sync", "site", "--wait")
	sell("bread", "cents")

	maintain := func(query string) {
		w.Ctl("exec", w.CurrentTasks("notes-db")[0].Metadata.Name, "--", "psql", "-d", "template1", "-c", query)
	}
	maintain("alter database postgres allow_connections false")
	maintain("select pg_terminate_backend(pid) from pg_stat_activity where datname = 'postgres'")
	w.AwaitTask("shop", "has failed often enough for a rollback", func(t v1.Task) bool { return t.Status.Failures > 7 })
	for range 2 { // the database and the shop
		office.hears("Failure Service Service")
	}
	if c := source().Conditions.Find(v1.ConditionHealthy); c.Status == meta.True {
		t.Errorf("the source is Healthy during the outage: %s", c.Message)
	}

	maintain("alter database postgres allow_connections true")
	sell("cheese", "cents")
	for range 2 {
		office.hears("Recovery Service Service")
	}
	w.Await("the source is Healthy", func() bool { return source().Conditions.Find(v1.ConditionHealthy).Status == meta.True })

	w.CutPower()
	w.StartAlone()
	w.AwaitReady()
	sell("dates", "cents")
	if st := source(); st.Applied != migrated || len(st.Failed) > 0 {
		t.Errorf("applied = %s, failed = %+v; want %s and no failure", st.Applied, st.Failed, migrated)
	}
	const sold = "apple bread cheese dates"
	if got := sql(w, "select string_agg(item, ' ' order by item) from sales"); got != sold {
		t.Errorf("sales = %q, want %q", got, sold)
	}
}
