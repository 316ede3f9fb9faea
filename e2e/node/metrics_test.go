//go:build e2e

package node

import (
	"encoding/json"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"warren.io/warren/e2e/artifacts"
	"warren.io/warren/e2e/harness"
)

// scrape is the node's metrics, one value for each series.
type scrape map[string]float64

func readMetrics(w *harness.Node) scrape {
	w.T.Helper()
	a := w.Get("/metrics")
	if a.Code != 200 {
		w.T.Fatalf("/metrics: %d %s", a.Code, a.Body)
	}
	s := scrape{}
	for line := range strings.Lines(a.Body) {
		line = strings.TrimSpace(line)
		at := strings.LastIndexByte(line, ' ')
		if v, err := strconv.ParseFloat(line[at+1:], 64); err == nil && !strings.HasPrefix(line, "#") {
			s[line[:at]] = v
		}
	}
	return s
}

// has reports whether a metric has a series.
func (s scrape) has(name string) bool {
	for series := range s {
		if series == name || strings.HasPrefix(series, name+"{") || strings.HasPrefix(series, name+"_bucket{") {
			return true
		}
	}
	return false
}

// frontDoor has the kinds whose metrics exist only where they are used.
const frontDoor = `apiVersion: warren.io/v1
kind: Ingress
metadata: {name: door}
spec: {rules: [{host: shop.test, service: web, port: 8080}], tls: [{issuer: Internal}]}
---
apiVersion: warren.io/v1
kind: Upgrade
metadata: {name: warren}
spec: {version: 0.9.9}
---
apiVersion: warren.io/v1
kind: FloatingAddress
metadata: {name: door}
spec: {address: 198.51.100.250}
---
apiVersion: warren.io/v1
kind: CronJob
metadata: {name: leap}
spec: {schedule: "0 0 29 2 *", suspend: true, jobTemplate: {image: "warren.io/hello:1"}}
`

const protectedData = `apiVersion: warren.io/v1
kind: Volume
metadata: {name: data}
spec: {standby: {every: 10s, failover: Automatic, maxLoss: 1m}}
---
apiVersion: warren.io/v1
kind: Secret
metadata: {name: stick}
spec: {stringData: {passphrase: correct horse battery}}
---
apiVersion: warren.io/v1
kind: BackupTarget
metadata: {name: stick}
spec: {url: %q, every: 5s, passphrase: {secret: stick, key: passphrase}}
---
apiVersion: warren.io/v1
kind: LogTarget
metadata: {name: central}
spec: {url: "syslog+udp://127.0.0.1", site: shop, include: [job/none]}
`

// TestMetrics lets everything happen once on a node: all metrics in the help exist and have counted it.
func TestMetrics(t *testing.T) {
	t.Parallel()
	w := harness.New(t).Add("a")
	shelf := newRegistry(w)
	shelf.push("hello:1", helloImage(t, "pulled", ""))
	dir, pass := backupDir(t)
	w.StartAlone("--backup-dir", dir, "--backup-passphrase-file", pass, "--allow-host-path", dir)
	w.AwaitReady()
	w.Apply(service("web", imageLine("hello:1")), "--wait") // before the same layer arrives by an import
	w.Ctl("image", "import", artifacts.HelloTar)
	w.Apply(fmt.Sprintf(protectedData, dir+"/site"))
	newHeadOffice(w, "Disk")
	w.Apply("apiVersion: warren.io/v1\nkind: GitSource\nmetadata: {name: site}\nspec: {url: 'file:///srv/site.git', suspend: true}\n")
	w.Ctl("create", "volume", "plain") // data has a standby, and an empty directory takes no block in a pool
	w.Apply(service("busy", image+"args: [-lines, \"-1\"]\nresources: {limits: {cpu: 300m, memory: 64Mi}}\nmounts: [{path: /data, volume: data}, {path: /plain, volume: plain}]") +
		service("bad", image+"args: [-exit, \"3\"]\nrestart: {delay: 100ms, maxDelay: 100ms}") +
		service("fat", image+"args: [-eat, 64Mi]\nresources: {limits: {memory: 16Mi}}"))
	web := w.AwaitTask("web", "runs", ready)
	w.Apply(frontDoor)
	w.Await("a request passes the ingress", func() bool {
		w.Visit("http://198.51.100.250/")
		s := readMetrics(w)
		return s.has("warren_ingress_requests_total") && s.has("warren_ingress_certificate_expiry_timestamp_seconds") &&
			s[`warren_floating_address_ready{address="198.51.100.250",name="door"}`] == 1
	})
	w.AwaitTask("busy", "runs", ready)
	visit(w, web)
	busy, traffic := `{service="busy",task="busy-1-1"}`, `{direction="sent",service="web",task="web-1-1"}`
	first := readMetrics(w)
	w.Await("the metrics move", func() bool {
		s := readMetrics(w)
		return s[`warren_volume_used_bytes{volume="plain"}`] > 0 && s[`warren_volume_free_bytes{volume="data"}`] > 0 &&
			s["warren_task_cpu_seconds_total"+busy] > first["warren_task_cpu_seconds_total"+busy]+0.2 && s["warren_task_network_bytes_total"+traffic] > 100 &&
			s["warren_task_restarts_total"] >= 2 && s[`warren_task_exits_total{outcome="failed"}`] >= 2 && s[`warren_task_exits_total{outcome="oom_killed"}`] >= 1
	})
	w.Await("the first backup is written", func() bool { return readMetrics(w).has("warren_backup_age_seconds") })
	w.Await("the target has a backup", func() bool { return readMetrics(w)[`warren_backup_sent_bytes_total{target="stick"}`] > 0 })
	s := readMetrics(w)
	for series, least := range map[string]float64{
		"warren_task_memory_bytes" + busy: 1 << 20, "warren_task_processes" + busy: 1, `warren_task_starts_total{outcome="started"}`: 5,
		`warren_image_pulls_total{outcome="pulled"}`: 1, "warren_image_pull_bytes_total": 1 << 20, "warren_image_pull_duration_seconds_count": 1,
		`warren_nodes{ready="true"}`: 1, `warren_tasks{phase="Running",ready="true"}`: 2, `warren_store_commits_total{outcome="committed"}`: 5,
		"warren_store_commit_bytes_total": 2000, "warren_node_memory_bytes": 100 << 20, "warren_node_disk_free_bytes": 1, "warren_leader": 1,
		`warren_volume_used_bytes{volume="plain"}`: 4096, `warren_volume_free_bytes{volume="data"}`: 1,
		`warren_queue_items{engine="agent",state="later"}`: 0, "etcd_disk_wal_fsync_duration_seconds_count": 5,
	} {
		if v, ok := s[series]; !ok || v < least {
			t.Errorf("%s is %v (%v), want at least %v", series, v, ok, least)
		}
	}
	if limit := s["warren_task_memory_limit_bytes"+busy]; limit != 64<<20 {
		t.Errorf("the limit of busy is %v", limit)
	}
	listed := regexp.MustCompile(`(?m)^  ((?:warren|etcd|process|go)_[a-z0-9_]+)(?:\{[a-z,]+\})?(?:  |$)`).FindAllStringSubmatch(w.Ctl("help", "metrics"), -1)
	if len(listed) == 0 {
		t.Error("the help lists no metrics")
	}
	for _, found := range listed {
		needsOtherDisk := found[1] == "warren_backup_newest_timestamp_seconds" // see TestSiteBacksUpToNodes
		needsShortage := found[1] == "warren_shortage"                         // see TestGateway
		if !s.has(found[1]) && !needsOtherDisk && !needsShortage {
			t.Errorf("the help tells of %s, which is not there", found[1])
		}
	}
	w.Ctl("delete", "service/bad", "service/busy", "service/fat")
	w.Await("they are gone", func() bool { return len(harness.Items[json.RawMessage](w, "tasks")) == 1 })
	scrapeForNothing(w)
}

// scrapeForNothing waits until many scrapes in a row made the node write nothing: earlier work may still be in progress.
func scrapeForNothing(w *harness.Node) {
	w.T.Helper()
	const written = "warren_process_written_bytes_total"
	w.Await("scrapes that write nothing", func() bool {
		before := readMetrics(w)
		for range 20 {
			readMetrics(w)
		}
		after := readMetrics(w)
		return after[written] == before[written] && after["etcd_debugging_mvcc_current_revision"] == before["etcd_debugging_mvcc_current_revision"]
	})
	if series := len(readMetrics(w)); series < 100 {
		w.T.Errorf("only %d series", series)
	}
}
