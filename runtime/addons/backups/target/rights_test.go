package target_test

import (
	"fmt"
	"net/http"
	"slices"
	"testing"

	"warren.io/warren/runtime/addons/backups/target"
)

// lockedBucket has one hidden object under Object Lock. It shows the lock only to a key that may ask for it, as Amazon does.
func lockedBucket(refusal string, mayAsk bool) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		switch query := r.URL.Query(); {
		case query.Has("versioning"):
			fmt.Fprint(w, "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>")
		case query.Has("versions"):
			fmt.Fprint(w, "<ListVersionsResult><Name>bucket</Name>"+
				"<DeleteMarker><Key>f/x</Key><VersionId>2</VersionId><IsLatest>true</IsLatest></DeleteMarker>"+
				"<Version><Key>f/x</Key><VersionId>1</VersionId></Version></ListVersionsResult>")
		case r.Method == http.MethodHead:
			w.Header().Set("Last-Modified", "Mon, 04 Jan 2027 00:00:00 GMT")
			if mayAsk {
				w.Header().Set("X-Amz-Object-Lock-Legal-Hold", "ON")
			}
		default:
			w.WriteHeader(http.StatusForbidden)
			fmt.Fprintf(w, "<Error><Code>AccessDenied</Code><Message>%s</Message></Error>", refusal)
		}
	}
}

func TestPurgeUnderObjectLock(t *testing.T) {
	for name, c := range map[string]struct {
		refusal string
		mayAsk  bool
		want    string // in the error
	}{
		"the key may ask":    {"Access Denied", true, ""},
		"the server says so": {"Access Denied because object protected by object lock.", false, ""},
		"nothing tells":      {"Access Denied", false, "the key needs s3:GetObjectRetention and s3:GetObjectLegalHold"},
	} {
		url, o := mockS3(t, lockedBucket(c.refusal, c.mayAsk))
		history, err := target.HistoryOf(t.Context(), open(t, url, o), "f/")
		if err != nil {
			t.Fatal(err)
		}
		locked, err := history.Purge(t.Context(), []string{"f/x"})
		if c.want != "" {
			fails(t, err, target.ErrDenied, c.want)
		} else if err != nil || !slices.Equal(locked, []string{"f/x"}) {
			t.Errorf("%s: locked = %q, %v; want the object", name, locked, err)
		}
	}
}
