//go:build e2e

package node

import (
	"bytes"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
	"warren.io/warren/runtime/addons/gitops/git/gittest"
)

// headOffice is a webhook that takes only signed messages of one site.
type headOffice struct {
	w      *harness.Node
	closed atomic.Bool

	mu     sync.Mutex
	alerts []string
}

const officePath, officeKey = "/T0p53cr3t", "s1gn1ng-k3y"

func newHeadOffice(w *harness.Node, topics string) *headOffice {
	o := &headOffice{w: w}
	s := &httptest.Server{Listener: w.Listen("127.0.0.1:0"), Config: &http.Server{Handler: o}}
	s.Start()
	w.T.Cleanup(s.Close)
	w.Apply(fmt.Sprintf("apiVersion: warren.io/v1\nkind: Secret\nmetadata: {name: office}\nspec: {stringData: {url: %q, key: %q}}\n---\n"+
		"apiVersion: warren.io/v1\nkind: Notification\nmetadata: {name: office}\n"+
		"spec: {site: shop-12, secret: office, delay: 1s, topics: [%s]}\n",
		s.URL+officePath, "whsec_"+base64.StdEncoding.EncodeToString([]byte(officeKey)), topics))
	return o
}

func (o *headOffice) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if o.closed.Load() {
		http.Error(w, "nobody is at "+r.URL.Path, http.StatusServiceUnavailable)
		return
	}
	body, _ := io.ReadAll(r.Body)
	mac := hmac.New(sha256.New, []byte(officeKey))
	fmt.Fprintf(mac, "%s.%s.%s", r.Header.Get("webhook-id"), r.Header.Get("webhook-timestamp"), body)
	var m struct {
		Data struct {
			Site   string
			Alerts []struct {
				v1.Alert
				Logs []string
			}
		}
	}
	if json.Unmarshal(body, &m) != nil || m.Data.Site != "shop-12" || r.URL.Path != officePath ||
		r.Header.Get("webhook-signature") != "v1,"+base64.StdEncoding.EncodeToString(mac.Sum(nil)) {
		o.w.T.Errorf("the webhook got %v\n%s", r.Header, body)
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, a := range m.Data.Alerts {
		o.alerts = append(o.alerts, fmt.Sprint(a.Type, " ", a.Topic, " ", a.About.Kind, " ", a.Reason, " ", a.Revision, ": ", a.Message, a.Logs))
	}
}

// hears waits for an alert that begins with a text, and returns it.
func (o *headOffice) hears(start string) (alert string) {
	o.w.T.Helper()
	o.w.Await("the webhook hears "+start, func() bool {
		o.mu.Lock()
		defer o.mu.Unlock()
		i := slices.IndexFunc(o.alerts, func(a string) bool { return strings.HasPrefix(a, start) })
		if i >= 0 {
			alert = o.alerts[i]
			o.alerts = slices.Delete(o.alerts, i, i+1)
		}
		return i >= 0
	})
	return alert
}

// exits runs warrenctl, and checks its exit code and a part of its errors.
func exits(w *harness.Node, code int, part string, args ...string) {
	w.T.Helper()
	if r := w.Try(args...); r.Code != code || !strings.Contains(r.Stderr, part) {
		w.T.Fatalf("%q: want exit code %d and %q, got %+v", args, code, part, r)
	}
}

func settings(version string) string {
	return "---\napiVersion: warren.io/v1\nkind: Config\nmetadata: {name: settings}\nspec: {data: {version: '" + version + "'}}\n"
}

// TestManagerReportsItsFailures breaks and repairs what only the manager itself knows of: its directory of manifests, and its backups.
func TestManagerReportsItsFailures(t *testing.T) {
	t.Parallel()
	top, pass := backupDir(t)
	backups, boot := filepath.Join(top, "backups"), filepath.Join(t.TempDir(), "boot")
	write(t, boot+"/site.yaml", settings("1")+"colour: red\n")
	w := harness.New(t).Add("a")
	w.StartAlone("--manifests", boot, "--backup-dir", backups, "--backup-every", "1s", "--backup-passphrase-file", pass)
	w.AwaitCtl("get", "cluster/warren")
	office := newHeadOffice(w, "")
	contains(t, "backup", office.hears("Failure Backup Node BackupFailed"), "--backup-dir")
	contains(t, "kiosk", office.hears("Failure Source Set Refused"), "site.yaml:6", "colour")
	contains(t, "why", w.Ctl("why", "set/manifests"), "is refused", "colour")

	write(t, boot+"/site.yaml", settings("1"))
	office.hears("Recovery Source Set Recovered")
	w.Ctl("wait", "set/manifests", "--for", "condition=Healthy")
	if err := os.Mkdir(backups, 0o700); err != nil {
		t.Fatal(err)
	}
	office.hears("Recovery Backup Node Recovered")

	contains(t, "test", w.Ctl("notification", "test", "office"), "accepted")
	office.hears("Test")
	office.closed.Store(true)
	exits(w, 1, "503", "notification", "test", "office")
}

// TestCommitsAreAwaitedAndReported pushes good and bad commits, and kills the node while the webhook is down.
func TestCommitsAreAwaitedAndReported(t *testing.T) {
	t.Parallel()
	w := startNode(t)
	office, repo := newHeadOffice(w, "Source"), gittest.Serve(t, w.Listen("127.0.0.1:0"))
	push := func(text string) string { return repo.Commit(map[string]string{"site.yaml": text}) }
	good := push(settings("1"))
	w.Apply("apiVersion: warren.io/v1\nkind: Secret\nmetadata: {name: login}\nspec: {stringData: {username: anna, password: secret}}\n---\n" +
		"apiVersion: warren.io/v1\nkind: GitSource\nmetadata: {name: site}\n" +
		"spec: {url: \"" + repo.URL + "\", interval: 1h, credentials: login}\n")
	await := []string{"gitops", "sync", "site", "--wait"}
	contains(t, "sync", w.Ctl(await...), "commit "+good[:12]+" is healthy")

	refused := push(settings("2") + "colour: red\n")
	exits(w, 3, "commit "+refused[:12], await...)
	exits(w, 3, "colour", await...) // nothing has changed, and it does not wait in vain
	office.hears("Failure Source GitSource Refused " + refused)

	office.closed.Store(true)
	crashes := push(settings("3") + service("till", image+quickRestarts+"args: [-exit, '3']"))
	exits(w, 3, "commit "+crashes[:12]+" of Anna: service till", await...)
	w.Await("the good commit runs again", func() bool {
		st := harness.First[v1.GitSource](w, "gitsources").Status
		return st.Applied == good && st.Healthy == good
	})
	exits(w, 3, crashes[:12], "wait", "gitsource/site", "--for", "condition=Healthy", "--timeout", "0")
	contains(t, "why", w.Ctl("why", "gitsource/site"), "has failed: commit "+crashes[:12], "the cluster has commit "+good[:12])
	w.Ctl("wait", "notification/office", "--for", "condition=Ready=False")
	contains(t, "why", w.Ctl("why", "notification/office"), "503", "the queue has 1 alert")
	for _, series := range []string{
		fmt.Sprintf(`warren_source_info{applied=%q,kind="GitSource",reason="Unhealthy",source="site",wanted=%q}`, good, crashes),
		`warren_source_failed{kind="GitSource",source="site"}`, `warren_notification_queued_alerts{notification="office"}`,
	} {
		if readMetrics(w)[series] != 1 {
			t.Errorf("%s is not 1", series)
		}
	}
	w.KillWarren()
	office.closed.Store(false)
	w.StartAlone()
	w.AwaitReady()
	office.hears("Failure Source GitSource Unhealthy " + crashes)

	repaired := push(settings("4"))
	contains(t, "sync", w.Ctl(await...), "commit "+repaired[:12]+" is healthy")
	office.hears("Recovery Source GitSource Recovered " + repaired)
	told := w.Ctl("get", "notifications", "-o", "yaml") + w.Ctl("describe", "notification/office") + w.Ctl("events") + w.Ctl("audit") + w.Log()
	if strings.Contains(told, officePath[1:]) || strings.Contains(told, officeKey) || strings.Contains(told, "whsec_") {
		t.Errorf("the secret is shown:\n%s", told)
	}
}

// TestOutageReachesTheOffice has a receiver that rejects the first alert, and a dead man's switch.
func TestOutageReachesTheOffice(t *testing.T) {
	t.Parallel()
	w := startNode(t)
	office := &headOffice{w: w}
	var pings atomic.Int64
	mux := http.NewServeMux()
	mux.HandleFunc("GET /ping", func(http.ResponseWriter, *http.Request) { pings.Add(1) })
	mux.HandleFunc("POST "+officePath, func(answer http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		if bytes.Contains(body, []byte("unwelcome")) {
			answer.WriteHeader(http.StatusBadRequest)
			return
		}
		r.Body = io.NopCloser(bytes.NewReader(body))
		office.ServeHTTP(answer, r)
	})
	s := &httptest.Server{Listener: w.Listen("127.0.0.1:0"), Config: &http.Server{Handler: mux}}
	s.Start()
	t.Cleanup(s.Close)
	w.Ctl("create", "secret", "office", "--from-literal", "key="+officeKey, "--from-literal", "heartbeat="+s.URL+"/ping")
	w.Apply("apiVersion: warren.io/v1\nkind: Notification\nmetadata: {name: office}\n" +
		"spec: {site: shop-12, secret: office, delay: 1s, logLines: 2, heartbeat: {every: 1s}, url: '" + s.URL + officePath + "'}\n")

	const crashes = image + "args: [-lines, '7', -exit, '3']\n"
	const fitsNowhere = image + "placement: {constraints: [node.name == nowhere]}"
	w.Apply(service("unwelcome", fitsNowhere))
	w.Ctl("wait", "notification/office", "--for", "condition=Ready=False")
	w.Apply(service("till", fitsNowhere))
	office.hears("Failure Service Service Unavailable")
	w.Apply(service("till", image+"update: {monitor: 1s}"))
	contains(t, "recovery", office.hears("Recovery Service Service Recovered"), "serves again")

	w.Apply(service("till", crashes+quickRestarts+"update: {failureAction: Rollback}"))
	contains(t, "rollback", office.hears("Failure Rollout Service RolledBack"), "line 6")
	if n := harness.First[v1.Notification](w, "notifications"); n.Status.Dropped != 1 {
		t.Errorf("status = %+v, want 1 dropped alert", n.Status)
	}
	w.Await("heartbeats arrive", func() bool { return pings.Load() > 2 })
}
