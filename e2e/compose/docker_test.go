//go:build e2e

package compose

import (
	"cmp"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"math/big"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/miekg/dns"
	"golang.org/x/tools/txtar"

	"warren.io/warren/e2e/harness"
)

// observation is a script, and what it comes to print. It runs in a service, or on the machine if that is empty.
type observation struct {
	what, service string
	replica       int // default 1
	script, want  string
	// onWarren is what Warren prints instead: a difference that help differences lists.
	onWarren string
	// byChance is set if Docker's result depends on the order in which containers get their addresses, so that only Warren is asked.
	byChance bool
}

// tools are functions for scripts. The image has neither curl nor wget.
const tools = `
request='exec 3<>/dev/tcp/$0/$1 && printf "GET $2 HTTP/1.0\r\n\r\n" >&3 && tail -n 1 <&3'
get() { timeout 5 bash -c "$request" "$1" "$2" "${3:-/}" 2>/dev/null || echo none; }
broker=the_broker_with_a_name_that_is_rather_long
`

var afterFirstUp = []observation{
	{what: "the migration has run", service: "app", script: `psql -Atc "select n from orders"`, want: "42"},
	{what: "a key keeps its mode and its group", service: "db", script: "stat -c '%a %u:%g' /certs/server.key", want: "640 0:4711"},
	{what: "a read-only directory", service: "app", script: "touch /app/new 2>&1 | grep -o Read-only", want: "Read-only"},
	{what: "the proxy reaches a port that nothing names", script: "get $MACHINE 8080", want: "one"},
	{what: "files in folders", script: "get $MACHINE 8080 /static/css/my%%20style.css", want: "body {}"},
	{what: "empty folders", service: "proxy", script: "stat -c '%a %u' /html/uploads", want: "1777 33"},
	{what: "a socket in a shared tmpfs", script: "get $MACHINE 8080 /socket", want: "one"},
	{what: "a port at 127.0.0.1", script: "get 127.0.0.1 8081; echo; get $MACHINE 8081", want: "one none"},
	{what: "the end of a range of ports", script: "get $MACHINE 9069", want: "one"},
	{what: "Redis reads its file", service: "app", script: "redis-cli -h cache set key kept", want: "OK"},
	{what: "a shared network", service: "beside_cache", script: "redis-cli -h 127.0.0.1 get key", want: "kept"},
	{what: "a long name", service: "app", script: "mosquitto_pub -h $broker -t door -m open -r -q 1 && echo sent", want: "sent"},
	{what: "its own name server", service: "app", script: "getent ahostsv4 till.example | head -n 1 | cut -d' ' -f1", want: "192.0.2.7"},
	{what: "the world outside", service: "app", script: "get $OUTSIDE 80", want: "outside"},
	{what: "an internal network", service: "worker", script: "get app 81; echo; get $OUTSIDE 80; get proxy 80", want: "one none none"},
	{what: "a missing directory of the machine", service: "app", script: "echo here >/host/file; cat /host/file", want: "here"},
	{what: "which is there now", script: "cat $NODE_DIR/not/yet/there/file", want: "here"},
	{what: "nocopy", service: "worker", script: "ls /etc/nginx | wc -l", want: "0"},
	{what: "an anonymous volume", service: "worker", script: "touch /scratch/first; ls /scratch", want: "first"},
	{what: "that of another replica", service: "worker", replica: 2, script: "touch /scratch/second; ls /scratch", want: "second"},
	{what: "an empty directory", service: "worker", script: "test -d /etc/apt/apt.conf.d && echo filled || echo empty", want: "empty"},
	{what: "what a task writes to a directory", script: "test -d $PROJECT/redis/appendonlydir && echo here || echo elsewhere", want: "here",
		onWarren: "elsewhere"},
}

var afterUpdate = []observation{
	{what: "the proxy follows its back end", script: "get $MACHINE 8080", want: "two", byChance: true},
	{what: "the broker has kept its message", service: "app", script: "mosquitto_sub -h $broker -t door -C 1 -W 5", want: "open"},
	{what: "a service restarts with its dependency", service: "subscriber", script: "cat /count/starts", want: "start start"},
	{what: "an anonymous volume stays", service: "worker", script: "echo $V; ls /scratch", want: "two first"},
	{what: "that of another replica, too", service: "worker", replica: 2, script: "echo $V; ls /scratch", want: "two second"},
	{what: "a change in a read-only directory", service: "app", script: "cat /app/added", want: "later"},
	{what: "a change in one that tasks write", service: "proxy", script: "cat /html/added 2>/dev/null || echo none", want: "later"},
	{what: "a new row", service: "app", script: `psql -qAtc "update orders set n = 43 returning n"`, want: "43"},
}

var afterDownAndUp = []observation{
	{what: "PostgreSQL has its data", service: "app", script: `psql -Atc "select n from orders"`, want: "43"},
	{what: "Redis has its data", service: "app", script: "redis-cli -h cache get key", want: "kept"},
	{what: "mosquitto has its data", service: "app", script: "mosquitto_sub -h $broker -t door -C 1 -W 5", want: "open"},
	{what: "an anonymous volume after down", service: "worker", script: "ls /scratch | wc -l", want: "0", onWarren: "1"},
}

// TestLikeDocker starts, updates and recreates a project of nginx, PostgreSQL, Redis and mosquitto.
func TestLikeDocker(t *testing.T) {
	image := build(t, "../../hack/fixtures/stack-image", "stack.tar")
	name := chosenEngine()
	cluster, nodeDir := harness.New(t), t.TempDir()
	p := &platform{Node: cluster.Add(name), dir: writeProject(t)}
	outside := serveOutside(cluster.Add("outside"))
	variables := fmt.Sprintf("OUTSIDE=%s\nMACHINE=%s\nNODE_DIR=%s\nPROJECT=%s\n", outside, p.Address.Addr(), nodeDir, p.dir)
	up := func(greeting string, then []observation) {
		write(t, filepath.Join(p.dir, "site.env"), variables+"GREETING="+greeting+"\n")
		p.must(p.up...)
		for _, o := range then {
			p.observe(variables, o)
		}
	}
	if name == "docker" {
		p.useDocker(image)
	} else {
		p.useWarren(image, nodeDir)
	}
	up("one", afterFirstUp)
	write(t, filepath.Join(p.dir, "app/added"), "later")
	write(t, filepath.Join(p.dir, "html/added"), "later")
	up("two", afterUpdate)
	p.must(p.down...)
	up("two", afterDownAndUp)
}

// observe repeats an observation until it has its result, since programs take their time to start.
func (p *platform) observe(variables string, o observation) {
	p.T.Helper()
	want := o.want
	if p.Name == "warren" {
		want = cmp.Or(o.onWarren, want)
	} else if o.byChance {
		return
	}
	p.AwaitSeeing(fmt.Sprintf("%s: %q", o.what, want), func() (string, bool) {
		command := []string{"bash", "-c", variables + tools + o.script}
		if o.service != "" {
			command = append(p.in(o.service, max(o.replica, 1)), command...)
		}
		r := p.Run("", command[0], command[1:]...) // a failure shows in what it prints
		got := strings.Join(strings.Fields(r.Text()), " ")
		return got, got == want
	})
}

// writeProject writes the project to a new directory, with the modes, owners and links that an archive of text cannot have.
func writeProject(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	at := func(name string) string { return filepath.Join(dir, name) }
	a, err := txtar.ParseFile("testdata/shop.txtar")
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range a.Files {
		write(t, at(f.Name), string(f.Data))
	}
	private, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{SerialNumber: big.NewInt(1), NotAfter: time.Now().Add(time.Hour)}
	certificate, certErr := x509.CreateCertificate(rand.Reader, template, template, private.Public(), private)
	key, keyErr := x509.MarshalPKCS8PrivateKey(private)
	write(t, at("certs/server.crt"), string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: certificate})))
	write(t, at("certs/server.key"), string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key})))
	err = errors.Join(certErr, keyErr, os.Chmod(at("certs/server.key"), 0o640), os.Chown(at("certs/server.key"), 0, 4711),
		os.Chmod(at("app/start"), 0o755),
		os.Mkdir(at("nginx/sites-enabled"), 0o755), os.Symlink("/conf/sites-available/shop", at("nginx/sites-enabled/shop")),
		os.Mkdir(at("html/uploads"), 0o755), os.Chown(at("html/uploads"), 33, 33), os.Chmod(at("html/uploads"), os.ModeSticky|0o777),
		os.MkdirAll(at("mosquitto/data/store"), 0o755), os.Chown(at("mosquitto/data/store"), 1883, 1883))
	if err != nil {
		t.Fatal(err)
	}
	return dir
}

// serveOutside makes a machine answer HTTP and DNS, and returns its address.
func serveOutside(n *harness.Node) string {
	n.T.Helper()
	address := n.Address.Addr().String()
	var web net.Listener
	var packets net.PacketConn
	if err := n.Do(func() (err error) {
		if web, err = net.Listen("tcp", address+":80"); err == nil {
			packets, err = net.ListenPacket("udp", address+":53")
		}
		return err
	}); err != nil {
		n.T.Fatal(err)
	}
	n.T.Cleanup(func() { _, _ = web.Close(), packets.Close() })
	pages := &http.Server{ReadHeaderTimeout: harness.Timeout, Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, "outside")
	})}
	names := &dns.Server{PacketConn: packets, Handler: dns.HandlerFunc(func(w dns.ResponseWriter, r *dns.Msg) {
		m := new(dns.Msg).SetReply(r)
		if q := r.Question[0]; q.Name != "till.example." {
			m.Rcode = dns.RcodeNameError
		} else if q.Qtype == dns.TypeA {
			m.Answer = []dns.RR{&dns.A{Hdr: dns.RR_Header{Name: q.Name, Rrtype: dns.TypeA, Class: dns.ClassINET}, A: net.IPv4(192, 0, 2, 7)}}
		}
		m.RecursionAvailable = true
		_ = w.WriteMsg(m)
	})}
	go func() { _ = pages.Serve(web) }()
	go func() { _ = names.ActivateAndServe() }()
	return address
}

func write(t *testing.T, path, text string) {
	t.Helper()
	if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(text), 0o644)); err != nil {
		t.Fatal(err)
	}
}
