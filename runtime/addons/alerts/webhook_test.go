package alerts

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"errors"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/addons/alerts"
	"warren.io/warren/runtime/control"
)

var at = time.Date(2026, 3, 1, 8, 30, 0, 0, time.UTC)

var message = alerts.Message{Site: "shop-12", Cluster: "ABC", Notification: "office", QueuedMessage: v1.QueuedMessage{
	ID: "msg_1", Time: at, Failing: 1, Dropped: 2, Alerts: []v1.Alert{{Type: v1.AlertFailure, Time: at, Topic: v1.TopicSource,
		About: meta.Key{Kind: "GitSource", Name: "site"}, Reason: "Refused", Message: "<!channel> & @all [a](b)", Revision: "abc"}},
}}

func TestRequestIsSigned(t *testing.T) {
	const want = `{"type":"warren.alerts","timestamp":"2026-03-01T08:30:00Z","data":{"site":"shop-12","cluster":"ABC",` +
		`"notification":"office","failing":1,"dropped":2,"alerts":[{"type":"Failure","time":"2026-03-01T08:30:00Z","topic":"Source",` +
		`"about":{"kind":"GitSource","name":"site"},"reason":"Refused","message":"\u003c!channel\u003e \u0026 @all [a](b)","revision":"abc"}]}}`
	before := time.Now().Unix()
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		stamp := r.Header.Get("webhook-timestamp")
		if sent, _ := strconv.ParseInt(stamp, 10, 64); string(body) != want || r.Method != http.MethodPost || sent < before ||
			r.Header.Get("webhook-id") != "msg_1" || r.Header.Get("webhook-signature") != sign([]byte("key"), "msg_1", stamp, body) {
			t.Errorf("got %s %v\n%s", r.Method, r.Header, body)
		}
		w.WriteHeader(http.StatusNoContent)
	}))
	defer s.Close()
	if err := (Sender{}).Send(t.Context(), alerts.Webhook{URL: s.URL, Key: []byte("key")}, message); err != nil {
		t.Error(err)
	}
}

// The value is that of: printf 'msg_1.1700000000.{}' | openssl dgst -sha256 -hmac key -binary | base64
func TestSignature(t *testing.T) {
	if got := sign([]byte("key"), "msg_1", "1700000000", []byte("{}")); got != "v1,XaXLFEFQ69Q4+demDWPEv5ydXczDW2mM5crCUEFcFBA=" {
		t.Errorf("got %s", got)
	}
}

func TestTextStaysTextInSlack(t *testing.T) {
	got := slackMessage{Markdown: true, UnfurlLinks: true, UnfurlMedia: true}
	want := slackMessage{Text: "shop-12: 1 failing\nalerts that were dropped because the queue was full: 2\n" +
		"FAILED gitsource/site, Mar 1 08:30 UTC: &lt;!channel&gt; &amp; @\u2060all [a]\u2060(b)"}
	if err := json.Unmarshal(encode(v1.FormatSlack, message), &got); err != nil || got != want {
		t.Errorf("got %+v, %v", got, err)
	}
}

// certified returns a server with its own authority for a name.
func certified(t *testing.T, name string, h http.HandlerFunc) (s *httptest.Server, ca []byte) {
	t.Helper()
	public, private, _ := ed25519.GenerateKey(rand.Reader)
	c := &x509.Certificate{DNSNames: []string{name}, NotAfter: time.Now().Add(time.Hour), IsCA: true, BasicConstraintsValid: true}
	der, err := x509.CreateCertificate(rand.Reader, c, c, public, private)
	if err != nil {
		t.Fatal(err)
	}
	s = httptest.NewUnstartedServer(h)
	s.TLS = &tls.Config{Certificates: []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: private}}, MinVersion: tls.VersionTLS12}
	s.Config.ErrorLog = log.New(io.Discard, "", 0)
	s.StartTLS()
	t.Cleanup(s.Close)
	return s, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})
}

func TestProxyAndPrivateAuthority(t *testing.T) {
	var arrived atomic.Int32
	office, ca := certified(t, "office.invalid", func(http.ResponseWriter, *http.Request) { arrived.Add(1) })
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodConnect || r.Host == "denied.invalid:443" {
			w.WriteHeader(http.StatusProxyAuthRequired)
			return
		}
		far, err := new(net.Dialer).DialContext(r.Context(), "tcp", office.Listener.Addr().String())
		if err != nil {
			t.Error(err)
			return
		}
		defer far.Close()
		near, _, _ := http.NewResponseController(w).Hijack()
		defer near.Close()
		_, _ = io.WriteString(near, "HTTP/1.1 200 OK\r\n\r\n")
		go func() { _, _ = io.Copy(far, near) }()
		_, _ = io.Copy(near, far)
	}))
	defer proxy.Close()
	for name, value := range map[string]string{"HTTPS_PROXY": proxy.URL, "https_proxy": proxy.URL, "NO_PROXY": "", "no_proxy": ""} {
		t.Setenv(name, value)
	}
	for _, c := range []struct {
		host string
		ca   []byte
		want string
	}{{"office", nil, "unknown authority"}, {"other", ca, "for another name"}, {"denied", ca, "the proxy answers 407"}} {
		err := Sender{}.Send(t.Context(), alerts.Webhook{URL: "https://" + c.host + ".invalid/hidden", CA: c.ca}, message)
		if err == nil || !strings.Contains(err.Error(), c.want) || strings.Contains(err.Error(), ".invalid") {
			t.Errorf("%s: got %v", c.host, err)
		}
	}
	err := Sender{}.Send(t.Context(), alerts.Webhook{URL: "https://office.invalid/", CA: ca}, message)
	if err != nil || arrived.Load() != 1 {
		t.Errorf("%d requests, and %v", arrived.Load(), err)
	}
}

func TestErrorsHaveNoAddress(t *testing.T) {
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		code, _ := strconv.Atoi(r.FormValue("code"))
		if code == 0 {
			panic(http.ErrAbortHandler)
		}
		w.Header().Set("Location", "?code=200")
		w.WriteHeader(code)
		_, _ = io.WriteString(w, map[int]string{400: "Cannot POST /hidden", 403: "hidden", 404: "no_service"}[code])
	}))
	defer s.Close()
	send := func(address, want string) {
		t.Helper()
		err := Sender{}.Send(t.Context(), alerts.Webhook{URL: address}, message)
		if err == nil || err.Error() != want || errors.Is(err, alerts.ErrRejected) != strings.Contains(want, "rejected") {
			t.Errorf("got %v, want %s", err, want)
		}
	}
	for code, want := range map[string]string{
		"0":   "the connection to the webhook was closed without a valid answer",
		"302": "the webhook rejected the message: 302 Found; redirects are not followed",
		"400": "the webhook rejected the message: 400 Bad Request",
		"403": "the webhook rejected the message: 403 Forbidden",
		"404": "the webhook rejected the message: 404 Not Found (no_service)",
		"429": "the webhook answers 429 Too Many Requests",
		"503": "the webhook answers 503 Service Unavailable",
	} {
		send(s.URL+"/hidden?code="+code, want)
	}
	send("https://"+s.Listener.Addr().String()+"/hidden", "the webhook does not speak HTTPS")
	s.Close()
	send(s.URL+"/hidden", "cannot reach the webhook: connection refused")
}

func TestRetryAfter(t *testing.T) {
	busy := &http.Response{StatusCode: http.StatusTooManyRequests, Header: http.Header{"Retry-After": {"120"}}}
	want := control.RetryAfter(errors.New("the webhook answers 429 Too Many Requests"), 2*time.Minute)
	if got := checkAnswer(busy, ""); !reflect.DeepEqual(got, want) {
		t.Errorf("got %#v", got)
	}
}

func TestLogsPushNoAlertOutOfSlackMessage(t *testing.T) {
	m := message
	m.Alerts = slices.Repeat(m.Alerts, 6)
	m.Logs = map[int][]string{}
	for i := range 5 {
		m.Logs[i] = append(slices.Repeat([]string{strings.Repeat("<a>", 100)}, 49), "last words")
	}
	var got slackMessage
	if err := json.Unmarshal(encode(v1.FormatSlack, m), &got); err != nil {
		t.Fatal(err)
	}
	shown := got.Text[:min(len(got.Text), maxSlackText)]
	if alerts, ends := strings.Count(shown, "FAILED"), strings.Count(shown, "last words"); alerts != 6 || ends != 5 {
		t.Errorf("Slack shows %d alerts and the ends of %d logs, want 6 and 5", alerts, ends)
	}
}
