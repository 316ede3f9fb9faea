package target_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"warren.io/warren/runtime/addons/backups/target"
	"warren.io/warren/runtime/addons/backups/target/targettest"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func open(t *testing.T, url string, o target.Options) target.Target {
	t.Helper()
	l, err := target.Parse(url)
	must(t, err)
	o.RetryDelay = cmp.Or(o.RetryDelay, time.Millisecond)
	to, err := target.Open(l, o)
	must(t, err)
	t.Cleanup(func() { to.Close() })
	return to
}

// fails checks the text of an error, and its kind unless that is nil.
func fails(t *testing.T, err, kind error, text string) {
	t.Helper()
	if err == nil || kind != nil && !errors.Is(err, kind) || !strings.Contains(err.Error(), text) {
		t.Errorf("error = %v; want %v with %q", err, kind, text)
	}
}

func write(t *testing.T, file, text string) string {
	t.Helper()
	must(t, os.MkdirAll(filepath.Dir(file), 0o700))
	must(t, os.WriteFile(file, []byte(text), 0o600))
	return file
}

func list(t *testing.T, to target.Target) error {
	return to.List(t.Context(), "", func(target.Object) error { return nil })
}

func TestMemory(t *testing.T) { targettest.Conformance(t, new(targettest.Memory)) }

func TestDirectory(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "new", "site")
	to := open(t, dir, target.Options{})
	must(t, list(t, to))
	if _, err := os.Stat(dir); err == nil {
		t.Error("reading has created the directory")
	}
	write(t, dir+"/System Volume Information/x", "")
	write(t, dir+"/._top", "")
	must(t, os.Symlink(t.TempDir(), dir+"/out"))
	targettest.Conformance(t, to)
	fails(t, to.Put(t.Context(), "out/x", nil), nil, "escapes")
	checkSweep(t, open(t, dir, target.Options{}), dir)
}

// checkSweep checks that the first Put removes what killed writers have left, and nothing else.
func checkSweep(t *testing.T, to target.Target, dir string) {
	t.Helper()
	for name, hours := range map[string]time.Duration{"warren-old": -2, "warren-ahead": 99, "warren-busy": 0, "other": -2} {
		must(t, os.Chtimes(write(t, dir+"/.tmp/"+name, "x"), time.Time{}, time.Now().Add(hours*time.Hour)))
	}
	targettest.MustPut(t, to, "x", nil)
	if left, _ := os.ReadDir(dir + "/.tmp"); fmt.Sprint(left) != "[- other - warren-busy]" {
		t.Errorf("temporary files = %v, want other and warren-busy", left)
	}
}

// A limit holds, and a transfer may take far longer than the timeout.
func TestBandwidth(t *testing.T) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		to, data := open(t, dir, target.Options{BytesPerSecond: 1000}), targettest.Noise(1, 1_000_000)
		began := time.Now()
		targettest.MustPut(t, to, "x", data)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		fails(t, to.Put(ctx, "x", data[1:]), context.DeadlineExceeded, "write x")
		targettest.Holds(t, to, "x", data)
		if took := time.Since(began).Seconds(); took < 1990 || took > 2010 {
			t.Errorf("2 MB at 1 kB/s took %.0f s", took)
		}
	})
}

func TestParse(t *testing.T) {
	for text, want := range map[string]string{
		"/mnt/stick/":  "/mnt/stick",
		"s3://bucket/": "s3://bucket",
		"S3://bucket/a//b/?region=eu&endpoint=x:9": "s3://bucket/a/b?endpoint=https://x:9&region=eu",
		"sftp://anna@[::1]:22/~/my shop":           "sftp://anna@[::1]:22/~/my%20shop",
		"node://n2":                                "node://n2",
	} {
		if l, err := target.Parse(text); err != nil || l.String() != want {
			t.Errorf("Parse(%s) = %s, %v; want %s", text, l, err, want)
		}
	}
	for _, text := range []string{"", "nas:/backups", "s3:bucket", "s3://", "https://x/y", "sftp://nas/x", "sftp://a@nas:0",
		"sftp://a:SECRET@nas", "sftp://a:SECRET/x@nas", "s3://SECRET@b", "s3://b?key=SECRET", "s3://b?endpoint=a:SECRET@x",
		"s3://host:9000/b", "s3://b?endpoint=", "s3://b?endpoint=http://x/path", "sftp://a@nas?password=SECRET"} {
		if l, err := target.Parse(text); err == nil || strings.Contains(err.Error(), "SECRET") {
			t.Errorf("Parse(%s) = %s, %v; want an error without secrets", text, l, err)
		}
	}
}

func TestParseReadsWhatItPrints(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 1))
	starts := []string{"s3://b", "sftp://u@", "node://", "/", "s3://b?endpoint="}
	pieces := strings.Fields("a B / .. : 22 @ ? & = % %2F %25 # ~ [::1] + ü ?region= http://")
	for range 20_000 {
		text := starts[r.IntN(len(starts))]
		for range r.IntN(6) {
			text += pieces[r.IntN(len(pieces))]
		}
		if l, err := target.Parse(text); err == nil {
			if again, err := target.Parse(l.String()); again != l {
				t.Fatalf("%s is %#v, but %s is %#v, %v", text, l, l, again, err)
			}
		}
	}
}

func TestLocalCredentials(t *testing.T) {
	dir, s3 := t.TempDir(), target.Location{Kind: target.S3, Endpoint: "http://127.0.0.1"}
	t.Setenv("AWS_ACCESS_KEY_ID", "id")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "a/b=")
	t.Setenv("AWS_SESSION_TOKEN", "token")
	t.Setenv("AWS_CA_BUNDLE", "")
	write(t, dir+"/keys/accessKeyID", "id")
	write(t, dir+"/keys/secretAccessKey", "a/b=")
	for _, file := range []string{"", dir + "/keys",
		write(t, dir+"/shell", "# shop\nexport AWS_ACCESS_KEY_ID='id'\nexport AWS_SECRET_ACCESS_KEY=\"a/b=\""),
		write(t, dir+"/aws", "\ufeff[default]\r\naws_access_key_id = id \r\naws_secret_access_key = a/b=\r\nregion = x\r\n"),
	} {
		c, err := target.LocalCredentials(s3, file)
		must(t, err)
		if got := fmt.Sprintf("%s %s %#v", c["accessKeyID"], c["secretAccessKey"], c); got != "id a/b= (credentials)" {
			t.Errorf("%q: got %s", file, got)
		}
		if hasToken := c[target.KeySessionToken] != nil; hasToken != (file == "") {
			t.Errorf("%q: has the token of the environment = %t", file, hasToken)
		}
	}
	for _, text := range []string{"", "SECRET", "SECRET=", "password=SECRET\npassword=\"", "=\n'"} {
		_, err := target.LocalCredentials(s3, write(t, dir+"/bad", text))
		if err == nil || strings.Contains(err.Error(), "SECRET") {
			t.Errorf("%q: error = %v, want one without secrets", text, err)
		}
	}
	s3.Host = "bucket"
	_, err := target.Open(s3, target.Options{}) // a node never takes them from its environment
	fails(t, err, target.ErrDenied, "need accessKeyID")
}
