package target_test

import (
	"encoding/pem"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"warren.io/warren/runtime/internal/backup/target"
	"warren.io/warren/runtime/internal/backup/target/targettest"
)

// mockS3 is for the answers that real servers do not give on request. It has a private certificate authority.
func mockS3(t *testing.T, h http.HandlerFunc) (string, target.Options) {
	s := httptest.NewTLSServer(h)
	t.Cleanup(s.Close)
	c := target.Credentials{"accessKeyID": []byte("KEYID\r\n"), "AWS_SECRET_ACCESS_KEY": []byte("SECRET"),
		"ca": pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: s.Certificate().Raw})}
	return "s3://bucket?region=x&endpoint=" + s.URL, target.Options{Credentials: c, Counters: new(target.Counters)}
}

func refuse(w http.ResponseWriter, status int, code string) {
	w.WriteHeader(status)
	fmt.Fprintf(w, "<Error><Code>%s</Code><Message>not for KEYID</Message><Region>eu</Region></Error>", code)
}

func TestS3Errors(t *testing.T) {
	for _, c := range []struct {
		status   int
		code     string
		kind     error
		text     string
		attempts int64
	}{
		{403, "AccessDenied", target.ErrDenied, "not for ***", 1},
		{403, "RequestTimeTooSkewed", target.ErrDenied, "clock", 1},
		{400, "AuthorizationHeaderMalformed", target.ErrDenied, "region=eu", 1},
		{403, "QuotaExceeded", target.ErrFull, "make room", 1},
		{507, "XMinioStorageFull", target.ErrFull, "make room", 1},
		{404, "NoSuchBucket", target.ErrUnreachable, "create it", 1},
		{503, "SlowDown", target.ErrThrottled, "SlowDown", 7},
		{502, "BadGateway", target.ErrUnreachable, "BadGateway", 5},
	} {
		url, o := mockS3(t, func(w http.ResponseWriter, _ *http.Request) { refuse(w, c.status, c.code) })
		fails(t, open(t, url, o).Put(t.Context(), "x", make([]byte, 1<<20)), c.kind, c.text)
		if got := o.Counters.Requests.Load(); got != c.attempts {
			t.Errorf("%s: %d attempts, want %d", c.code, got, c.attempts)
		}
	}
}

func TestWebServerIsNoBucket(t *testing.T) {
	url, o := mockS3(t, func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "<html>Log in</html>") })
	to := open(t, url, o)
	fails(t, to.Put(t.Context(), "x", []byte("x")), target.ErrUnreachable, "not from an S3 server")
	fails(t, list(t, to), target.ErrUnreachable, "not from an S3 server")
	delete(o.Credentials, "ca")
	fails(t, list(t, open(t, url, o)), target.ErrDenied, "as ca")
}

func TestEndlessListing(t *testing.T) {
	url, o := mockS3(t, func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, "<ListBucketResult><Name>bucket</Name><IsTruncated>true</IsTruncated>"+
			"<NextContinuationToken>a</NextContinuationToken></ListBucketResult>")
	})
	fails(t, list(t, open(t, url, o)), nil, "do not advance")
}

func TestIgnoredRangeAndCutBody(t *testing.T) {
	url, o := mockS3(t, func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Last-Modified", time.Now().UTC().Format(http.TimeFormat))
		if strings.HasSuffix(r.URL.Path, "cut") {
			w.Header().Set("Content-Length", "99")
		}
		fmt.Fprint(w, "0123456789")
	})
	to := open(t, url, o)
	targettest.Holds(t, to, "x", []byte("0123456789"))
	if got, err := to.Get(t.Context(), "x", 3, 2); string(got) != "34" {
		t.Errorf("Get = %q, %v; want 34", got, err)
	}
	_, err := to.Get(t.Context(), "cut", 0, target.All)
	fails(t, err, target.ErrUnreachable, "unexpected EOF")
}

// A reverse proxy answers like this while the server behind it is away.
func TestMissingPageIsNoMissingObject(t *testing.T) {
	url, o := mockS3(t, http.NotFound)
	to := open(t, url, o)
	_, err := to.Get(t.Context(), "x", 0, target.All)
	fails(t, err, target.ErrUnreachable, "not from an S3 server")
	fails(t, to.Delete(t.Context(), "x"), target.ErrUnreachable, "not from an S3 server")
	fails(t, list(t, to), target.ErrUnreachable, "not from an S3 server")

	url, o = mockS3(t, func(w http.ResponseWriter, _ *http.Request) { refuse(w, http.StatusNotFound, "NoSuchKey") })
	_, err = open(t, url, o).Get(t.Context(), "x", 0, target.All)
	fails(t, err, target.ErrNotFound, "no such object")
}
