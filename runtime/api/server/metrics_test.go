package server

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/api/access"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/store"
)

// scrapedHost is a machine on which one web server answers for all tasks. It reports the task and the port.
type scrapedHost struct {
	host.API
	t *testing.T
}

func (h scrapedHost) DialTask(ctx context.Context, task string, port int) (net.Conn, error) {
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/moved":
			http.Redirect(w, r, "/private", http.StatusFound)
		case "/endless":
			_, _ = io.Copy(w, endless{})
		default:
			fmt.Fprintf(w, "<html>%s:%d%s", task, port, r.URL)
		}
	}))
	h.t.Cleanup(s.Close)
	return new(net.Dialer).DialContext(ctx, "tcp", s.Listener.Addr().String())
}

type scrapedHosts struct {
	Hosts
	t *testing.T
}

func (h scrapedHosts) OfNode(context.Context, string) (host.API, error) {
	return scrapedHost{t: h.t}, nil
}

// scrapedManager returns a manager with the worker w, and the node gone, which is not connected.
func scrapedManager(t *testing.T) *fixture {
	own := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "warren_leader 0") })
	worker := serve(t, func(c *Config) {
		c.Metrics, c.Hosts = own, scrapedHosts{t: t}
		c.Scrapers = func(string) (Scraper, bool, error) { return nil, true, nil }
	}).dial(t)
	m := serve(t, func(c *Config) {
		c.Metrics = own
		c.Scrapers = func(node string) (Scraper, bool, error) {
			if node != "w" {
				return nil, false, store.Unavailablef("node %s is not connected", node)
			}
			return worker, false, nil
		}
	})
	commit(t, m.store, put(meta.New[v1.Node]("w")), put(meta.New[v1.Node]("gone")))
	return m
}

// addScraped adds a service with annotations like "port=80", a ready task, and its successor, which is not ready yet.
func (f *fixture) addScraped(t *testing.T, name, annotations string) {
	s := aService(name)
	s.Spec.Ports = []v1.ServicePort{{Port: 80, TargetPort: 8080}}
	for a := range strings.FieldsSeq(annotations) {
		key, value, _ := strings.Cut(a, "=")
		s.Metadata.Annotate("prometheus.io/"+key, value)
	}
	commit(t, f.store, put(s))
	owner, err := f.store.Get(t.Context(), s.Key())
	if err != nil {
		t.Fatal(err)
	}
	for i, ready := range []bool{true, false} {
		task := meta.New[v1.Task](fmt.Sprint(name, "-1-", i+1))
		task.Metadata.Owner, task.Spec = meta.OwnerOf(owner), v1.TaskSpec{Service: name, Slot: 1, Node: "w"}
		task.Status = v1.TaskStatus{Phase: v1.TaskRunning, Ready: ready}
		commit(t, f.store, put(task))
	}
}

func TestScrapesReachOnlyWhatAServiceOffers(t *testing.T) {
	m := scrapedManager(t)
	for name, annotations := range map[string]string{
		"web": "scrape=true", "own": "scrape=true port=9100 path=/stats", "quiet": "port=80",
		"moved": "scrape=true path=/moved", "endless": "scrape=true path=/endless",
		"port": "scrape=true port=http", "path": "scrape=true path=@example.org/", "tls": "scrape=true scheme=https",
	} {
		m.addScraped(t, name, annotations)
	}
	for path, want := range map[string]string{
		"nodes/w":                  "200 warren_leader 0",
		"nodes/gone":               `503 "node gone is not connected"`,
		"nodes/other":              "404 get nodes",
		"services/web/1":           "200 web-1-1:8080/metrics",
		"services/own/1":           "200 own-1-1:9100/stats",
		"services/web/1?port=22":   "400 unknown parameter",
		"services/web/1%2Fprivate": "404 slot",
		"services/web/2":           "404 slot",
		"services/quiet/1":         "400 prometheus.io/scrape",
		"services/moved/1":         "503 the status 302",
		"services/endless/1":       "507 more than 16Mi",
		"services/port/1":          "400 prometheus.io/port",
		"services/path/1":          "400 prometheus.io/path",
		"services/tls/1":           "400 prometheus.io/scheme",
	} {
		code, text := m.get(t, "/metrics/"+path)
		if wantCode, part, _ := strings.Cut(want, " "); fmt.Sprint(code) != wantCode || !strings.Contains(text, part) {
			t.Errorf("%s: %d %.200s, want %s", path, code, text, want)
		}
		if strings.Contains(text, store.ErrUnavailable.Error()) {
			t.Errorf("%s blames the store: %s", path, text)
		}
	}
	answer, err := m.browser(t).Get("http://node/metrics/services/web/1")
	if err != nil {
		t.Fatal(err)
	}
	defer answer.Body.Close()
	if kind := answer.Header.Get("Content-Type"); !answer.Uncompressed || !strings.HasPrefix(kind, "text/plain") {
		t.Errorf("the answer has the type %s; compressed: %v", kind, answer.Uncompressed)
	}
}

func TestDiscoveryOfTargets(t *testing.T) {
	m := scrapedManager(t)
	m.addScraped(t, "web", "scrape=true")
	m.addScraped(t, "quiet", "")
	mux := http.NewServeMux()
	m.metrics.addRoutes(mux)
	get := func(c access.Caller, path string) *httptest.ResponseRecorder {
		w, ctx := httptest.NewRecorder(), c.Context(t.Context())
		mux.ServeHTTP(w, httptest.NewRequestWithContext(ctx, http.MethodGet, "https://127.0.0.1:7071"+path, nil))
		return w
	}
	limited := access.Caller{Role: v1.RoleTechnician, Project: "till"}
	for caller, want := range map[access.Caller]string{{Role: v1.RoleViewer}: "gone w web.1", limited: "gone w"} {
		var groups []targetGroup
		if err := json.Unmarshal(get(caller, "/metrics/targets").Body.Bytes(), &groups); err != nil {
			t.Fatal(err)
		}
		var got []string
		for _, g := range groups {
			if got = append(got, g.Labels["instance"]); g.Targets[0] != "127.0.0.1:7071" {
				t.Errorf("the address is %s, and not the one that was used", g.Targets)
			}
		}
		if strings.Join(got, " ") != want {
			t.Errorf("a %s finds %q, want %s", caller.Role, got, want)
		}
	}
	if w := get(limited, "/metrics/services/web/1"); w.Code != http.StatusForbidden {
		t.Errorf("a service of another project: %d %s", w.Code, w.Body)
	}
}
