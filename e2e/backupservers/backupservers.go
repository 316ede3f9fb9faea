//go:build e2e

// Package backupservers runs real servers for backups on loopback, until the test ends.
package backupservers

import (
	"crypto/rand"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"

	"warren.io/warren/e2e/harness"
	"warren.io/warren/e2e/sshd"
	"warren.io/warren/e2e/testbed"
)

// Server is an empty target.
type Server struct {
	URL         string
	Address     string // HOST:PORT
	Credentials map[string][]byte
	// Dir has the objects as files, except with SeaweedFS. rclone notices new and removed ones only after minutes.
	Dir string
	// Password logs in to an SFTP server, as the key in the credentials does.
	Password string
}

// SFTP starts OpenSSH, which keeps the objects below a directory. options are those of sftp-server.
func SFTP(t *testing.T, dir string, options ...string) Server {
	t.Helper()
	s := Server{Dir: filepath.Join(dir, "shop"), Password: rand.Text()}
	server := sshd.StartSFTP(t, s.Password, strings.Join(options, " "))
	key, err := os.ReadFile(server.Identity)
	harness.Must(t, err)
	s.URL = server.URL + s.Dir
	_, s.Address, _ = strings.Cut(server.URL, "@")
	s.Credentials = map[string][]byte{"ssh-privatekey": key, "known_hosts": []byte(server.KnownHosts)}
	return s
}

// S3 starts rclone, which is up within a second, and keeps the objects below a directory.
func S3(t *testing.T, dir string) Server {
	t.Helper()
	s := newS3(freePorts(t, 1)[0])
	s.Dir = filepath.Join(dir, "backups", "shop")
	harness.Must(t, os.MkdirAll(filepath.Dir(s.Dir), 0o700))
	serveS3(t, dir, s)
	return s
}

// S3WithTwoKeys is S3 for a rotation. Both keys work until revokeFirst has returned.
func S3WithTwoKeys(t *testing.T, dir string) (first, second Server, revokeFirst func()) {
	t.Helper()
	port := freePorts(t, 1)[0]
	first, second = newS3(port), newS3(port)
	harness.Must(t, os.MkdirAll(filepath.Join(dir, "backups"), 0o700))
	stop := serveS3(t, dir, first, second)
	return first, second, func() {
		stop()
		serveS3(t, dir, second)
	}
}

// serveS3 starts rclone with the keys of servers that have one address.
func serveS3(t *testing.T, dir string, keys ...Server) (stop func()) {
	t.Helper()
	args := []string{"serve", "s3", dir, "--addr", keys[0].Address, "--config", ""}
	for _, s := range keys {
		args = append(args, "--auth-key", fmt.Sprintf("%s,%s", s.Credentials["accessKeyID"], s.Credentials["secretAccessKey"]))
	}
	stop = start(t, nil, "rclone", args...)
	await(t, http.MethodGet, keys[0].Address)
	return stop
}

// SeaweedFS starts an object store that is closer to Amazon's than rclone is, but takes longer.
func SeaweedFS(t *testing.T, dir string) Server {
	t.Helper()
	ports := freePorts(t, seaweedPorts)
	s := newS3(ports[0])
	startSeaweedFS(t, dir, ports, s.Env())
	return s
}

// seaweedPorts is how many ports SeaweedFS needs. The first one serves S3.
const seaweedPorts = 8

func startSeaweedFS(t *testing.T, dir string, ports, env []string, flags ...string) (stop func()) {
	t.Helper()
	args := []string{"server", "-dir", dir, "-ip", "127.0.0.1", "-ip.bind", "127.0.0.1", "-s3", "-s3.port.iceberg=0",
		"-master.telemetry=false", "-master.peers=none", "-master.volumeSizeLimitMB=64", "-volume.max=32",
		"-volume.minFreeSpace=0", "-filer.localSocket", dir + "/filer", "-s3.localSocket", dir + "/s3"}
	for i, part := range []string{"s3", "filer", "master", "volume"} {
		args = append(args, "-"+part+".port", ports[i], "-"+part+".port.grpc", ports[4+i])
		t.Cleanup(func() { _ = os.Remove("/tmp/seaweedfs-" + part + "-grpc-" + ports[4+i] + ".sock") })
	}
	stop = start(t, env, "weed", append(args, flags...)...)
	await(t, http.MethodPost, "127.0.0.1:"+ports[1]+"/buckets/backups/")
	await(t, http.MethodGet, "127.0.0.1:"+ports[0])
	return stop
}

func newS3(port string) Server {
	address := "127.0.0.1:" + port
	return Server{URL: "s3://backups/shop?endpoint=http://" + address, Address: address,
		Credentials: map[string][]byte{"accessKeyID": []byte(rand.Text()), "secretAccessKey": []byte(rand.Text())}}
}

// Env returns the credentials as variables for a command.
func (s Server) Env() []string {
	value := func(key string) string { return string(s.Credentials[key]) }
	if s.Password != "" {
		return []string{"WARREN_SFTP_PASSWORD=" + s.Password, "WARREN_SFTP_HOST_KEY=" + value("known_hosts")}
	}
	return []string{"AWS_ACCESS_KEY_ID=" + value("accessKeyID"), "AWS_SECRET_ACCESS_KEY=" + value("secretAccessKey")}
}

// CredentialsDir returns a directory with a file for each key of the credentials.
func (s Server) CredentialsDir(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	for key, value := range s.Credentials {
		harness.Must(t, os.WriteFile(filepath.Join(dir, key), value, 0o600))
	}
	return dir
}

// ServeOn makes the URL work on a host too, until that reboots.
func (s Server) ServeOn(t *testing.T, h *testbed.Host) {
	t.Helper()
	var l net.Listener
	harness.Must(t, h.Do(func() (err error) {
		l, err = net.Listen("tcp", s.Address)
		return err
	}))
	t.Cleanup(func() { _ = l.Close() })
	go func() {
		for {
			client, err := l.Accept()
			if err != nil {
				return
			}
			go forward(client, s.Address)
		}
	}()
}

func forward(client net.Conn, address string) {
	defer client.Close()
	server, err := net.Dial("tcp", address)
	if err != nil {
		return
	}
	go func() {
		defer server.Close()
		_, _ = io.Copy(server, client)
	}()
	_, _ = io.Copy(client, server)
}

func freePorts(t *testing.T, n int) (ports []string) {
	t.Helper()
	for range n {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		harness.Must(t, err)
		defer l.Close()
		ports = append(ports, fmt.Sprint(l.Addr().(*net.TCPAddr).Port))
	}
	return ports
}

// command prepares a program of hack/fixtures/s3.
func command(t *testing.T, env []string, program string, args ...string) *exec.Cmd {
	t.Helper()
	install := exec.Command(filepath.Join(sshd.SourceRoot(t), "hack/fixtures/s3"))
	install.Stderr = os.Stderr
	bin, err := install.Output()
	harness.Must(t, err)
	cmd := exec.CommandContext(t.Context(), filepath.Join(strings.TrimSpace(string(bin)), program), args...)
	cmd.Dir = t.TempDir()
	cmd.Env = append(env, "HOME="+cmd.Dir, "TMPDIR="+cmd.Dir, "AWS_EC2_METADATA_DISABLED=true")
	return cmd
}

func start(t *testing.T, env []string, program string, args ...string) (stop func()) {
	t.Helper()
	var log strings.Builder
	cmd := command(t, env, program, args...)
	cmd.Stdout, cmd.Stderr = &log, &log
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	started, ended := make(chan error), make(chan struct{})
	go func() {
		defer close(ended)
		runtime.LockOSThread() // the signal comes when this thread ends
		started <- cmd.Start()
		_ = cmd.Wait()
	}()
	harness.Must(t, <-started)
	t.Cleanup(func() {
		<-ended
		if t.Failed() {
			t.Logf("%s said:\n%s", program, log.String()[max(log.Len()-2000, 0):])
		}
	})
	return func() {
		_ = cmd.Process.Kill()
		<-ended
	}
}

// await repeats a request until it is answered.
func await(t *testing.T, method, url string) {
	t.Helper()
	request, err := http.NewRequestWithContext(t.Context(), method, "http://"+url, nil)
	harness.Must(t, err)
	client := http.Client{Timeout: time.Minute}
	harness.Waiter{T: t, Limit: 2 * time.Minute}.Await(url+" answers", func() bool {
		answer, err := client.Do(request)
		if err == nil {
			_ = answer.Body.Close()
		}
		return err == nil
	})
}
