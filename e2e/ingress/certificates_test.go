//go:build e2e

package ingress

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"fmt"
	"io/fs"
	"net"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
	"warren.io/warren/runtime/addons/ingress/issuers/pebbletest"
)

// servedSerial requests a host from a node over a new connection, as a client that trusts root. It returns the serial of the certificate.
func servedSerial(m, at *harness.Node, host string, root []byte) (serial string, code int, err error) {
	config := &tls.Config{RootCAs: x509.NewCertPool()}
	config.RootCAs.AppendCertsFromPEM(root)
	dial := func(ctx context.Context, network, _ string) (net.Conn, error) {
		return m.Dial(ctx, network, at.Address.Addr().String()+":443")
	}
	client := &http.Client{Timeout: harness.Timeout, Transport: &http.Transport{TLSClientConfig: config, DialContext: dial, DisableKeepAlives: true}}
	answer, err := client.Get("https://" + host + "/")
	if err != nil {
		return "", 0, err
	}
	defer answer.Body.Close()
	return answer.TLS.PeerCertificates[0].SerialNumber.Text(16), answer.StatusCode, nil
}

func certificateOf(m *harness.Node, host string) *v1.CertificateStatus {
	for _, c := range harness.Items[v1.Certificate](m, "certificates") {
		if c.Spec.Host == host {
			return &c.Status
		}
	}
	return &v1.CertificateStatus{}
}

// awaitServed waits until a node serves the certificate that the manager has for a host, and returns its serial.
func awaitServed(m, at *harness.Node, host string, root []byte) (serial string) {
	m.T.Helper()
	m.Await(at.Name+" serves the certificate of "+host, func() bool {
		serial, _, _ = servedSerial(m, at, strings.Replace(host, "*", "any", 1), root)
		return serial != "" && serial == certificateOf(m, host).Issued.Serial
	})
	return serial
}

// checkKeysAreSealed looks for private keys in PEM, plain or in base64, wherever those of certificates must not be.
func checkKeysAreSealed(m *harness.Node) {
	m.T.Helper()
	const head = "-----BEGIN PRIVATE KEY-----\n"
	check := func(where string, data []byte) {
		if bytes.Contains(data, []byte(head[:len(head)-1])) || bytes.Contains(data, []byte(base64.StdEncoding.EncodeToString([]byte(head[:27])))) {
			m.T.Errorf("%s: %s has a private key", m.Name, where)
		}
	}
	check("the log", []byte(m.Log()))
	shown := m.Try("get", "certificates,issuers", "-o", "json").Out
	if check("the API", []byte(shown)); strings.Contains(shown, `"sealed"`) {
		m.T.Errorf("%s: the API shows sealed keys", m.Name)
	}
	_ = filepath.WalkDir(m.DataDir, func(path string, d fs.DirEntry, err error) error { // files come and go
		if err == nil && (d.Name() == "keys" || d.Name() == "containerd" || d.Name() == "bin") { // the node's own keys, and programs
			return fs.SkipDir
		}
		if err == nil && d.Type().IsRegular() && d.Name() != "reserve" {
			data, _ := os.ReadFile(path)
			check(path, data)
		}
		return nil
	})
}

// loadHTTPS has wrk keep connections to a host at a node, and makes new ones beside it. The function that it returns ends both.
func loadHTTPS(m, at *harness.Node, host string, root []byte) (stop func()) {
	t, dir := m.T, m.T.TempDir()
	script, started := filepath.Join(dir, "script.lua"), filepath.Join(dir, "started")
	resolve := fmt.Sprintf("function wrk.resolve(host, service) wrk.addrs = wrk.lookup(%q, service) end\n", at.Address.Addr())
	if err := os.WriteFile(script, []byte(wrkScript+resolve), 0o600); err != nil {
		t.Fatal(err)
	}
	var out bytes.Buffer
	wrk := m.Program("wrk", "-t1", "-c8", "-d5m", "--timeout", "60s", "-s", script, "https://"+host+"/")
	wrk.Env, wrk.Stdout, wrk.Stderr = append(wrk.Env, "STARTED="+started), &out, &out
	if err := wrk.Start(); err != nil {
		t.Fatal(err)
	}
	m.Await("wrk gets answers", func() bool { _, err := os.Stat(started); return err == nil })
	ctx, cancel := context.WithCancel(t.Context())
	var fresh sync.WaitGroup
	t.Cleanup(fresh.Wait)
	fresh.Go(func() {
		for tick := time.Tick(20 * time.Millisecond); ctx.Err() == nil; <-tick {
			if _, code, err := servedSerial(m, at, host, root); code != http.StatusOK {
				t.Errorf("a new connection: %d, %v", code, err)
				return
			}
		}
	})
	return func() {
		cancel()
		fresh.Wait()
		_ = wrk.Process.Signal(os.Interrupt) // Wait tells
		err, text := wrk.Wait(), out.String()
		if err != nil || !wrkRequests.MatchString(text) || strings.Contains(text, "errors") || strings.Contains(text, "Non-2xx") {
			t.Errorf("wrk: %v", err)
		}
		t.Log(text)
	}
}

const acmeManifest = `apiVersion: warren.io/v1
kind: Secret
metadata: {name: pebble}
spec: {stringData: {ca: %q, eab-kid: shop, eab-hmac-key: %s}}
---
apiVersion: warren.io/v1
kind: Ingress
metadata: {name: shop}
spec:
  nodes: {constraints: [node.name == w]}
  rules: [{host: shop.test, service: web}, {host: unknown.test, service: web}]
  tls: [{issuer: ACME, acme: {directory: %q, email: ops@shop.test, secret: pebble}}]
`

// TestACME has Pebble validate a host at a worker, renews under load, and kills the leader during an order.
func TestACME(t *testing.T) {
	t.Parallel()
	c := newSite(t, "m", "v", "w")
	m, w, outside := c.manager, c.Nodes[2], c.client
	binding := base64.RawURLEncoding.EncodeToString([]byte(strings.Repeat("k", 32)))
	ca := pebbletest.Start(t, pebbletest.Config{Machine: outside, Address: outside.Address.Addr(), HTTPPort: 80,
		Hosts: map[string]netip.Addr{"shop.test": w.Address.Addr()}, Bindings: map[string]string{"shop": binding}})
	manifest := fmt.Sprintf(acmeManifest, ca.CA, binding, ca.Directory) + web(1, "")
	c.manager.Feed(manifest, "apply", "-f", "-").Want(1, "warrenctl cluster set acme-directory="+ca.Directory)
	id := harness.Items[v1.Cluster](m, "clusters")[0].Spec.ID
	m.Apply(object("Cluster", v1.ClusterName, fmt.Sprintf("{id: %s, acmeDirectories: [%q]}", id, ca.Directory)))
	m.Apply(manifest)
	serial := awaitServed(m, w, "shop.test", ca.Root)
	c.Await("why names the failed validation", func() bool { return strings.Contains(m.Ctl("why", "ingress/shop"), "could not validate") })
	c.awaitVersion(1)
	c.Await("the service answers", func() bool {
		_, code, _ := servedSerial(outside, w, "shop.test", ca.Root)
		return code == http.StatusOK
	})

	stop := loadHTTPS(outside, w, "shop.test", ca.Root)
	for range 2 {
		m.Ctl("certificate", "renew", "shop.test")
		was := serial
		if serial = awaitServed(m, w, "shop.test", ca.Root); serial == was {
			t.Fatal("the certificate is the same after a renewal")
		}
	}
	m.Try("certificate", "renew", "shop.test", "--timeout", "300ms") // the request stays
	c.Await("the order is recorded", func() bool {
		st := certificateOf(m, "shop.test")
		return st.Order != "" || st.Issued.Serial != serial
	})
	m.KillWarren()
	m.StartManager()
	c.Await("the order is complete", func() bool { return certificateOf(m, "shop.test").State() == "Valid" })
	serial = awaitServed(m, w, "shop.test", ca.Root)
	stop()

	m.Ctl("delete", "ingress/shop")
	c.Await("the certificate is unused", func() bool { return certificateOf(m, "shop.test").State() == "Unused" })
	m.Apply(manifest)
	if again := awaitServed(m, w, "shop.test", ca.Root); again != serial || ca.Count(pebbletest.NewCertificate) != 4 || ca.Count(pebbletest.NewAccount) != 1 {
		t.Errorf("serial %s after %s, %d certificates, %d accounts", again, serial, ca.Count(pebbletest.NewCertificate), ca.Count(pebbletest.NewAccount))
	}
	checkKeysAreSealed(m)
	checkKeysAreSealed(w)
}

const internalManifest = `apiVersion: warren.io/v1
kind: Ingress
metadata: {name: tills}
spec:
  rules: [{service: web}]
  tls: [{issuer: Internal, hosts: ["*.shop.lan", %q]}]
`

// TestInternalIssuer begins with a node that has no data key yet, and takes the authority through a new data key, a restart and a restore.
func TestInternalIssuer(t *testing.T) {
	t.Parallel()
	c := harness.New(t)
	m, x := c.Add("m"), c.Add("x")
	m.Start("run", "--node-name", "m")
	m.AwaitNodes(v1.NodeReady, "m")
	address := m.Address.Addr().String()
	m.Apply(fmt.Sprintf(internalManifest, address))
	c.Await("there is a certificate", func() bool { return certificateOf(m, address).Issued.Serial != "" })
	root := []byte(m.Ctl("certificate", "authority"))
	awaitServed(m, m, address, root)
	awaitServed(m, m, "*.shop.lan", root)
	expiry := fmt.Sprintf(`warren_ingress_certificate_expiry_timestamp_seconds{host=%q,ingress="tills"} %g`, address,
		float64(certificateOf(m, address).Issued.NotAfter.Unix()))
	if metrics := m.Get("/metrics").Body; !strings.Contains(metrics, expiry) || !strings.Contains(metrics, "warren_ingress_certificate_failing{") {
		t.Errorf("the metrics lack %s, or whether it fails", expiry)
	}
	m.Ctl("cluster", "rotate-key")
	m.KillWarren()
	m.Start("run")
	c.Await("the node is back", func() bool { return certificateOf(m, address).Issued.Serial != "" })
	m.Ctl("certificate", "renew", "*.shop.lan")
	serial := awaitServed(m, m, "*.shop.lan", root)
	checkKeysAreSealed(m)

	dir := t.TempDir()
	file, phrase := filepath.Join(dir, "backup"), filepath.Join(dir, "passphrase")
	if err := os.WriteFile(phrase, []byte("correct horse\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	m.Ctl("backup", "create", "-o", file, "--passphrase-file", phrase)
	m.KillWarren()
	if out := x.Warren("recover", "--from", file, "--passphrase-file", phrase).Text(); !strings.Contains(out, "may still run") {
		t.Fatalf("recover beside a machine that is on: %s", out)
	}
	if err := m.Cut(); err != nil {
		t.Fatal(err)
	}
	x.Warren("recover", "--from", file, "--passphrase-file", phrase).Must()
	x.Start("run")
	if restored := awaitServed(x, x, "*.shop.lan", root); restored != serial {
		t.Errorf("serial %s after the restore, %s before", restored, serial)
	}
	x.Ctl("certificate", "renew", "*.shop.lan")
	if awaitServed(x, x, "*.shop.lan", root) == serial {
		t.Error("the restored authority signs nothing")
	}
}
