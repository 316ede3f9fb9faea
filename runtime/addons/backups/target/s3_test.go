package target_test

import (
	"encoding/pem"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"warren.io/warren/runtime/addons/backups/target"
	"warren.io/warren/runtime/addons/backups/target/targettest"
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
		{403, "InvalidObjectState", target.ErrArchived, "restore it first", 1},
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

func TestCapsOfBackblaze(t *testing.T) {
	for message, kind := range map[string]error{
		"Cannot upload files, storage cap exceeded.":                                      target.ErrFull,
		"Cannot download file, download bandwidth or transaction (Class B) cap exceeded.": target.ErrThrottled,
	} {
		url, o := mockS3(t, func(w http.ResponseWriter, _ *http.Request) {
			w.WriteHeader(http.StatusForbidden)
			fmt.Fprintf(w, "<Error><Code>AccessDenied</Code><Message>%s</Message></Error>", message)
		})
		fails(t, open(t, url, o).Put(t.Context(), "x", []byte("x")), kind, message)
		if got := o.Counters.Requests.Load(); got != 1 {
			t.Errorf("%s: %d attempts, want 1", message, got)
		}
	}
}

func TestStorageClasses(t *testing.T) {
	for class, want := range map[string]bool{"GLACIER": true, "DEEP_ARCHIVE": true, "GLACIER_IR": false, "STANDARD_IA": false} {
		url, o := mockS3(t, func(w http.ResponseWriter, _ *http.Request) {
			fmt.Fprintf(w, "<ListBucketResult><Name>bucket</Name><Contents><Key>x</Key>"+
				"<StorageClass>%s</StorageClass></Contents></ListBucketResult>", class)
		})
		var got target.Object
		must(t, open(t, url, o).List(t.Context(), "", func(o target.Object) error { got = o; return nil }))
		if got.Name != "x" || got.Cold != want {
			t.Errorf("%s: listed %+v, want Cold = %t", class, got, want)
		}
	}
}

func TestVersions(t *testing.T) {
	const (
		enabled  = "<Status>Enabled</Status>"
		days     = "<NoncurrentVersionExpiration><NoncurrentDays>1</NoncurrentDays>"
		expiry   = days + "</NoncurrentVersionExpiration>"
		keepsOne = days + "<NewerNoncurrentVersions>1</NewerNoncurrentVersions></NoncurrentVersionExpiration>"
	)
	refusals := map[string]int{"AccessDenied": 403, "NoSuchLifecycleConfiguration": 404, "NotImplemented": 501, "SlowDown": 503}
	for _, c := range []struct {
		versioning, rule, versionID string
		want                        target.Versions
	}{
		{"", "", "", target.VersionsFreed},
		{"NotImplemented", "", "7", target.VersionsFreed},
		{"AccessDenied", "AccessDenied", "null", target.VersionsFreed},
		{"AccessDenied", "AccessDenied", "7", target.VersionsMaybeKept},
		{enabled, "SlowDown", "", target.VersionsMaybeKept},
		{enabled, "NoSuchLifecycleConfiguration", "", target.VersionsKept},
		{enabled, enabled + expiry, "", target.VersionsFreed},
		{enabled, enabled + expiry + "<Filter><Prefix>site</Prefix></Filter>", "", target.VersionsFreed},
		{enabled, enabled + expiry + "<Filter><Prefix>logs/</Prefix></Filter>", "", target.VersionsKept},
		{enabled, enabled + expiry + "<Filter><Tag><Key>a</Key><Value>b</Value></Tag></Filter>", "", target.VersionsKept},
		{enabled, enabled + keepsOne, "", target.VersionsPartlyKept},
		{enabled, enabled + strings.Replace(keepsOne, "1", "0", 1), "", target.VersionsPartlyKept},
		{enabled, enabled + expiry + "<Filter><Prefix>site/volume</Prefix></Filter>", "", target.VersionsPartlyKept},
		{enabled, "<Status>Disabled</Status>" + expiry, "", target.VersionsKept},
	} {
		url, o := mockS3(t, func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Last-Modified", time.Now().UTC().Format(http.TimeFormat))
			w.Header().Set("X-Amz-Version-Id", c.versionID)
			form, answer := "<VersioningConfiguration>%s</VersioningConfiguration>", c.versioning
			if r.URL.Query().Has("lifecycle") {
				form, answer = "<LifecycleConfiguration><Rule>%s</Rule></LifecycleConfiguration>", c.rule
			}
			if status := refusals[answer]; status != 0 && r.Method != http.MethodHead {
				refuse(w, status, answer)
				return
			}
			fmt.Fprintf(w, form, answer)
		})
		got, err := target.VersionsOf(t.Context(), open(t, url, o), "site/", "site/x")
		if got != c.want || (err != nil) != (c.rule == "SlowDown") {
			t.Errorf("%+v: got %v, %v", c, got, err)
		}
	}
}
