package logship

import (
	"cmp"
	"compress/gzip"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	collectorpb "go.opentelemetry.io/proto/slim/otlp/collector/logs/v1"
	"google.golang.org/protobuf/proto"

	"warren.io/warren/apis/meta"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func open(t *testing.T, url string, credentials map[string]string) (exporter, *atomic.Int64) {
	t.Helper()
	c := exportConfig{URL: url, Site: "shop", Node: "n1", Traffic: new(atomic.Int64), Credentials: map[string][]byte{}}
	for key, value := range credentials {
		c.Credentials[key] = []byte(value)
	}
	e, err := newExporter(c)
	must(t, err)
	t.Cleanup(e.Close)
	return e, c.Traffic
}

func records(texts ...string) (all []logRecord) {
	source := recordSource{Workload: meta.Key{Kind: "Service", Name: "web"}, Container: "web-1-1_proxy"}
	for _, text := range texts {
		all = append(all, logRecord{Source: source, Time: time.Unix(1, 2), Stream: "stdout", Text: text})
	}
	return all
}

func TestRequest(t *testing.T) {
	requests := make(chan string, 1)
	server := httptest.NewTLSServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		h := r.Header.Get
		got := fmt.Sprintln(r.Method, r.URL, h("Content-Type"), h("Content-Encoding"), h("Authorization"), h("X-Tenant"))
		var request collectorpb.ExportLogsServiceRequest
		if unzipped, err := gzip.NewReader(r.Body); err == nil {
			body, _ := io.ReadAll(unzipped)
			proto.Unmarshal(body, &request)
		}
		for _, resource := range request.ResourceLogs {
			for _, a := range resource.Resource.Attributes {
				got += fmt.Sprintln(a.Key, a.Value.GetStringValue())
			}
			for _, l := range resource.ScopeLogs[0].LogRecords {
				got += fmt.Sprintf("%d %s %+.4q\n", l.TimeUnixNano, l.Attributes[0].Key, l.Body.GetStringValue())
			}
		}
		requests <- got
	}))
	defer server.Close()
	e, traffic := open(t, server.URL, map[string]string{
		"ca": "\ufeff" + inPEM("CERTIFICATE", server.Certificate().Raw), "token": "t0\r\n", "headers": "X-Tenant: a\r\n\r\n",
	})
	must(t, e.Export(t.Context(), records("a\xff", strings.Repeat("x", 16000))).Err)
	const want = `POST /v1/logs application/x-protobuf gzip Bearer t0 a
service.namespace shop
service.name web
service.instance.id web-1-1
container.name web-1-1_proxy
host.name n1
warren.workload.kind Service
1000000002 log.iostream "a\ufffd"
1000000002 log.iostream "xxxx"
`
	if got := <-requests; got != want {
		t.Errorf("request:\n%s\nwant:\n%s", got, want)
	}
	if n := traffic.Load(); n < 2000 || n > 8000 {
		t.Errorf("traffic = %d, want that of a handshake and a compressed body", n)
	}
}

func TestAnswers(t *testing.T) {
	partial := func(n int64) string {
		data, _ := proto.Marshal(&collectorpb.ExportLogsServiceResponse{
			PartialSuccess: &collectorpb.ExportLogsPartialSuccess{RejectedLogRecords: n, ErrorMessage: "too old"},
		})
		return string(data)
	}
	for _, c := range []struct {
		codes           []int
		mediaType, body string
		fails, tooLarge bool
		rejected        int
	}{
		{codes: []int{200, 204}},
		{codes: []int{200}, mediaType: "application/json", body: "{}"},
		{codes: []int{200}, body: partial(0)},
		{codes: []int{200}, body: partial(2), rejected: 2},
		{codes: []int{200}, body: partial(99), rejected: 3},
		{codes: []int{200, 400, 500}, mediaType: "text/html", body: "<p>Log in", fails: true},
		{codes: []int{429, 502, 503, 504, 302, 401, 403, 404, 415}, fails: true},
		{codes: []int{402, 410, 421, 431, 501, 507, 511, 522}, mediaType: "text/plain", body: "error", fails: true},
		{codes: []int{400, 422}, rejected: 3},
		{codes: []int{500}, rejected: 3, fails: true},
		{codes: []int{413}, tooLarge: true},
	} {
		for _, code := range c.codes {
			server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
				w.Header().Set("Content-Type", cmp.Or(c.mediaType, protobufType))
				w.Header().Set("Retry-After", "7")
				w.WriteHeader(code)
				io.WriteString(w, c.body)
			}))
			e, _ := open(t, server.URL, nil)
			r := e.Export(t.Context(), records("a", "b", "c"))
			if (r.Err != nil) != c.fails || r.Rejected != c.rejected || r.TooLarge != c.tooLarge {
				t.Errorf("%d: result = %+v, want %+v", code, r, c)
			}
			if c.fails && r.RetryAfter != 7*time.Second {
				t.Errorf("%d: RetryAfter = %s, want 7s", code, r.RetryAfter)
			}
			if c.tooLarge && e.Export(t.Context(), records("a")).Rejected != 1 {
				t.Error("a single record that is too large is not rejected")
			}
			server.Close()
		}
	}
}

func TestProxy(t *testing.T) {
	asked := make(chan string, 2)
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		user, password, _ := r.BasicAuth()
		asked <- fmt.Sprint(r.RequestURI, " ", user, ":", password)
		if r.Method == http.MethodConnect {
			w.WriteHeader(http.StatusForbidden)
		}
	}))
	defer proxy.Close()
	for _, name := range []string{"HTTP_PROXY", "HTTPS_PROXY", "http_proxy", "https_proxy"} {
		t.Setenv(name, proxy.URL)
	}
	e, _ := open(t, "http://logs.invalid/otlp", map[string]string{"username": "u", "password": "p\n"})
	must(t, e.Export(t.Context(), nil).Err)
	if got := <-asked; got != "http://logs.invalid/otlp u:p" {
		t.Errorf("the proxy was asked for %s", got)
	}
	e, _ = open(t, "https://logs.invalid", nil)
	if err := e.Export(t.Context(), nil).Err; fmt.Sprint(err) != "the proxy answers 403 Forbidden" {
		t.Errorf("error = %v", err)
	}
}

func TestInvalidCredentialsAreNotQuoted(t *testing.T) {
	for _, key := range []string{"ca", "tls.crt", "tls.key", "token", "headers"} {
		_, err := newExporter(exportConfig{URL: "https://logs.invalid", Credentials: map[string][]byte{key: []byte("hunter\n2")}})
		if err == nil || !strings.Contains(err.Error(), key) || strings.Contains(err.Error(), "hunter") {
			t.Errorf("%s: error = %v", key, err)
		}
	}
}
