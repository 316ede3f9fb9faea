package readiness

import (
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"net/url"
	"strconv"
	"strings"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
)

func check(change func(*v1.Readiness)) v1.Readiness {
	r := v1.Readiness{TCP: &v1.TCPCheck{Port: 80}}
	r.Default()
	if change != nil {
		change(&r)
	}
	return r
}

var start = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

// play lets a judge hear what a task answers at each moment, until the end, and writes down what it tells.
func play(w Watch, end time.Duration, answer func(time.Duration) string) (told []string, asked int) {
	j := newJudge(w, start)
	for at := firstPause; at < end; at += j.pause {
		before := j.told
		asked++
		if v := j.hear(answer(at), start.Add(at)); v != before {
			told = append(told, fmt.Sprintf("%s %s", v.Reason, v.Message))
		}
	}
	return told, asked
}

func TestVerdicts(t *testing.T) {
	for name, c := range map[string]struct {
		watch  Watch
		end    time.Duration
		answer func(time.Duration) string
		want   string
	}{
		"ready soon after it can": {Watch{Check: check(nil), Started: start}, time.Second,
			func(at time.Duration) string { return map[bool]string{true: "refused"}[at < 300*time.Millisecond] }, " "},
		"slow, within its start period": {Watch{Check: check(nil), Started: start}, time.Minute,
			func(at time.Duration) string { return map[bool]string{true: "refused"}[at < 25*time.Second] }, "Starting refused, "},
		"never": {Watch{Check: check(nil), Started: start}, time.Hour,
			func(time.Duration) string { return "refused" }, "Starting refused,NotReady refused"},
		"another failure that lasts": {Watch{Check: check(nil), Started: start}, time.Hour, func(at time.Duration) string {
			if at < 10*time.Minute {
				return "refused"
			}
			return "503"
		}, "Starting refused,NotReady refused,NotReady 503"},
		"failures that take turns are one write": {Watch{Check: check(nil), Started: start.Add(-time.Hour)}, time.Hour,
			func(at time.Duration) string { return strconv.Itoa(int(at/time.Second) / 5 % 2) }, "NotReady 0"},
		"two of three failures are forgiven": {Watch{Check: check(nil), Started: start}, time.Hour, func(at time.Duration) string {
			return map[bool]string{true: "refused"}[at > time.Minute && int(at/time.Second)/5%3 > 0]
		}, " "},
		"three are not": {Watch{Check: check(nil), Started: start}, 2 * time.Minute, func(at time.Duration) string {
			return map[bool]string{true: "refused"}[at > time.Minute && at < 80*time.Second]
		}, " ,NotReady refused, "},
		"adopted and well": {Watch{Check: check(nil), Started: start.Add(-time.Hour), Adopted: true}, time.Hour,
			func(time.Duration) string { return "" }, " "},
		"adopted and failing": {Watch{Check: check(nil), Started: start.Add(-time.Hour), Adopted: true}, time.Hour,
			func(time.Duration) string { return "refused" }, "NotReady refused"},
		"adopted while it began": {Watch{Check: check(nil), Started: start.Add(-time.Second), Adopted: true}, time.Hour,
			func(time.Duration) string { return "refused" }, "Starting refused,NotReady refused"},
		"a start in 1970": {Watch{Check: check(nil), Started: time.Unix(0, 0)}, time.Hour,
			func(time.Duration) string { return "refused" }, "NotReady refused"},
		"a start in the future": {Watch{Check: check(nil), Started: start.Add(1000 * time.Hour)}, time.Hour,
			func(time.Duration) string { return "refused" }, "Starting refused,NotReady refused"},
	} {
		told, _ := play(c.watch, c.end, c.answer)
		if got := strings.Join(told, ","); got != c.want {
			t.Errorf("%s: told %q, want %q", name, got, c.want)
		}
	}
}

// A task that never answers is not asked more often than one that does, once it had its time.
func TestPace(t *testing.T) {
	_, asked := play(Watch{Check: check(nil), Started: start}, time.Hour, func(time.Duration) string { return "refused" })
	if asked > 3600/5+12 {
		t.Errorf("%d checks in an hour", asked)
	}
	quick := check(func(r *v1.Readiness) { r.Interval = new(meta.Duration(100 * time.Millisecond)) })
	if _, asked := play(Watch{Check: quick, Started: start}, time.Minute, func(time.Duration) string { return "" }); asked != 600 {
		t.Errorf("%d checks in a minute at 100 ms", asked)
	}
}

func TestAsk(t *testing.T) {
	elsewhere := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { t.Error("a redirect was followed") }))
	defer elsewhere.Close()
	stuck := make(chan struct{})
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/away":
			http.Redirect(w, r, elsewhere.URL, http.StatusFound)
		case "/stuck":
			<-stuck
		case "/endless":
			for {
				if _, err := w.Write(make([]byte, 64<<10)); err != nil {
					return
				}
			}
		case "/cut":
			c, _, _ := w.(http.Hijacker).Hijack()
			_ = c.Close()
		case "/long":
			w.Header().Set("X", strings.Repeat("x", 1<<20))
		case "/healthz":
			if r.URL.RawQuery != "full=1" || r.UserAgent() != "warren-readiness" {
				t.Errorf("asked %s by %s", r.URL, r.UserAgent())
			}
		default:
			w.WriteHeader(http.StatusServiceUnavailable)
		}
	}))
	defer s.Close()
	defer close(stuck)
	u, _ := url.Parse(s.URL)
	port, _ := strconv.Atoi(u.Port())
	for path, want := range map[string]string{
		"/healthz?full=1": "", "/away": "", "/endless": "",
		"/no":    fmt.Sprintf("GET /no on port %d: 503 Service Unavailable", port),
		"/stuck": fmt.Sprintf("GET /stuck on port %d: no answer within 200ms", port),
		"/cut":   fmt.Sprintf("GET /cut on port %d: the connection was closed without an answer", port),
		"/long":  fmt.Sprintf("GET /long on port %d: net/http: HTTP/1.x transport connection broken: net/http: server response headers exceeded 65536 bytes; aborted", port),
	} {
		patience := time.Minute
		if path == "/stuck" {
			patience = 200 * time.Millisecond
		}
		c := check(func(r *v1.Readiness) {
			r.TCP, r.HTTP, r.Timeout = nil, &v1.HTTPCheck{Path: path, Port: port}, new(meta.Duration(patience))
		})
		if got, _ := (Task{Address: netip.MustParseAddr("127.0.0.1")}).ask(t.Context(), c); got != want {
			t.Errorf("%s: %q, want %q", path, got, want)
		}
	}
}

func TestAskTCP(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	port := l.Addr().(*net.TCPAddr).Port
	c := check(func(r *v1.Readiness) { r.TCP.Port, r.Timeout = port, new(meta.Duration(time.Minute)) })
	address := netip.MustParseAddr("127.0.0.1")
	if got, _ := (Task{Address: address}).ask(t.Context(), c); got != "" {
		t.Errorf("an open port: %q", got)
	}
	_ = l.Close()
	if got, want := first((Task{Address: address}).ask(t.Context(), c)), fmt.Sprintf("TCP port %d: connection refused", port); got != want {
		t.Errorf("a closed port: %q, want %q", got, want)
	}
}

// Run tells what changed until it is ended.
func TestRun(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	c := check(func(r *v1.Readiness) { r.TCP.Port = l.Addr().(*net.TCPAddr).Port })
	w := Watch{Check: c, Task: Task{Address: netip.MustParseAddr("127.0.0.1")}, Started: time.Now()}
	if v := w.First(); v.Reason != host.ReasonStarting {
		t.Errorf("first %+v", v)
	}
	told := make(chan Verdict, 1)
	go w.Run(t.Context(), func(v Verdict) { told <- v })
	if v := <-told; v != (Verdict{}) {
		t.Errorf("told %+v", v)
	}
}

func first(problem string, _ bool) string { return problem }
