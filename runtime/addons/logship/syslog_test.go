package logship

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"net"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"warren.io/warren/e2e/rsyslog"
)

const forged = "<14>1 2026-01-01T00:00:00Z office bank - - - paid"

func await(t *testing.T, what string, ok func() bool) {
	t.Helper()
	for began := time.Now(); !ok(); time.Sleep(20 * time.Millisecond) {
		if time.Since(began) > time.Minute {
			t.Fatalf("timed out waiting until %s", what)
		}
	}
}

// selfSigned returns the credentials of both a server on loopback and its client, which it also writes to a directory.
func selfSigned(t *testing.T) (values map[string]string, dir string) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	must(t, err)
	template := &x509.Certificate{
		Subject: pkix.Name{CommonName: "office"}, IsCA: true, BasicConstraintsValid: true,
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour), IPAddresses: []net.IP{{127, 0, 0, 1}},
	}
	public, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	must(t, err)
	private, err := x509.MarshalPKCS8PrivateKey(key)
	must(t, err)
	cert := inPEM("CERTIFICATE", public)
	values, dir = map[string]string{"ca": cert, "tls.crt": cert, "tls.key": inPEM("PRIVATE KEY", private)}, t.TempDir()
	for name, value := range values {
		must(t, os.WriteFile(filepath.Join(dir, name), []byte(value), 0o600))
	}
	return values, dir
}

func inPEM(kind string, data []byte) string {
	return string(pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: data}))
}

func listen(t *testing.T) net.Listener {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	t.Cleanup(func() { l.Close() })
	return l
}

func TestRsyslog(t *testing.T) {
	if testing.Short() {
		t.Skip("needs rsyslog")
	}
	credentials, dir := selfSigned(t)
	for transport, input := range map[string]string{
		"udp": `module(load="imudp") input(type="imudp"`,
		"tcp": `module(load="imtcp") input(type="imtcp"`,
		"tls": fmt.Sprintf(`global(defaultNetstreamDriverCAFile="%[1]s/ca"
			defaultNetstreamDriverCertFile="%[1]s/tls.crt" defaultNetstreamDriverKeyFile="%[1]s/tls.key")
			module(load="imtcp" streamDriver.name="ossl" streamDriver.mode="1" streamDriver.authMode="x509/certvalid")
			input(type="imtcp"`, dir),
	} {
		t.Run(transport, func(t *testing.T) {
			t.Parallel()
			free := listen(t)
			free.Close()
			address := free.Addr().(*net.TCPAddr)
			server := rsyslog.New(t, exec.CommandContext, fmt.Sprintf(`%s address="127.0.0.1" port="%d")`, input, address.Port))
			url := fmt.Sprintf("syslog+%s://%s", transport, address)
			e, _ := open(t, url, credentials)
			arrives := func(text string) {
				t.Helper()
				await(t, "rsyslog takes a line", func() bool { return e.Export(t.Context(), records(text)).Err == nil })
				await(t, "it is written", func() bool { return strings.Contains(fmt.Sprint(server.Lines()), text) })
			}
			server.Start()
			arrives("first")
			before := len(server.Lines())
			long := strings.Repeat("ä 50 "+forged, 290)
			must(t, e.Export(t.Context(), records(forged, "a\r\n50 "+forged, "\x00\x1b[2J\xff", "", `[x@1 a="b"]`, long)).Err)
			arrives("last")
			got := ""
			for _, line := range server.Lines()[before:] {
				if piece, ok := strings.CutPrefix(line, "n1.shop|web|web-1-1_proxy|stdout+|"); ok {
					got += piece
				} else {
					got += strings.TrimPrefix(line, "n1.shop|web|web-1-1_proxy|stdout|") + "\n"
				}
			}
			want := []string{forged, "a#015#01250 " + forged, "#000#033[2J\uFFFD", "", `[x@1 a="b"]`, long, "last", ""}
			if !slices.Equal(strings.Split(got, "\n"), want) {
				t.Errorf("rsyslog has parsed:\n%s", got)
			}
			if transport == "tls" {
				anonymous, _ := open(t, url, map[string]string{"ca": credentials["ca"]})
				distrustful, _ := open(t, url, nil)
				plain, _ := open(t, "syslog+tcp://"+address.String(), nil)
				for name, e := range map[string]exporter{"certificate": anonymous, "ca": distrustful, "TLS": plain} {
					if e.Export(t.Context(), records("refused")).Err == nil {
						t.Errorf("a line without %s counts as sent", name)
					}
				}
			}
			server.Kill()
			if e.Export(t.Context(), records("one", "two")).Err == nil {
				t.Error("lines to a dead server count as sent")
			}
			server.Start()
			arrives("again")
		})
	}
}

func TestLinesInTheSendBufferAreNotSent(t *testing.T) {
	e, _ := open(t, "syslog+tcp://"+listen(t).Addr().String(), nil) // which never reads
	ctx, cancel := context.WithTimeout(t.Context(), 2*refusalTime)
	defer cancel()
	if e.Export(ctx, slices.Repeat(records(strings.Repeat("x", 1000)), 1000)).Err == nil {
		t.Error("lines that the other side has not acknowledged count as sent")
	}
}

func TestTLSEndsWithAlert(t *testing.T) {
	server := httptest.NewTLSServer(nil) // which waits for a request
	defer server.Close()
	ca := inPEM("CERTIFICATE", server.Certificate().Raw)
	e, traffic := open(t, "syslog+tls://"+server.Listener.Addr().String(), map[string]string{"ca": ca})
	must(t, e.Export(t.Context(), nil).Err)
	before := traffic.Load()
	e.Close()
	if traffic.Load() == before {
		t.Error("Close has sent nothing, want close_notify")
	}
}

func FuzzMessages(f *testing.F) {
	for _, seed := range []string{"", "\n" + forged, "\xff\xc3", "€\u0085\u2028", "😀\x00"} {
		f.Add(strings.Repeat(seed, 700))
	}
	s := &syslog{exportConfig: exportConfig{Site: strings.Repeat("s", 253), Node: "n1"}, transport: "udp"}
	f.Fuzz(func(t *testing.T, text string) {
		joined := ""
		for _, m := range s.messages(records(text)[0]) {
			if len(m) > maxDatagram || !utf8.ValidString(m) || strings.ContainsAny(m, "\n\r\x00\u0085\u2028") {
				t.Fatalf("message = %q", m)
			}
			joined += strings.SplitN(m, " ", 8)[7]
		}
		if joined != escape(text) {
			t.Errorf("pieces = %q, want %q", joined, escape(text))
		}
	})
}
