package ui

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"warren.io/warren/apis/meta"
	"warren.io/warren/runtime/addons/ingress/proxy"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/machine/daemon"
	"warren.io/warren/runtime/internal/dial"
	"warren.io/warren/runtime/internal/osfile"
)

const (
	processName  = "ui"
	memoryLimit  = "192MiB"         // the process sets itself a hard limit of twice as much
	probeTimeout = 20 * time.Second // a small machine may be busy while it boots
)

// process is the state of Supervisor.Run.
type process struct {
	*Supervisor
	socket []int        // at which the ingress connects; requests wait in it while the process is replaced
	api    net.Listener // at which the process connects

	given  []string // the configuration and environment of the running process
	exited <-chan struct{}
	cancel context.CancelFunc
	// refusal says which page of the running process does not work, and why.
	refusal string

	stopped bool // no process runs
}

// root returns the directory to which the process of a name is confined.
func (p *process) root(name string) string { return daemon.SocketPath(p.RunDir, name) + ".root" }

// socketPath is uiSocket of package ingress.
func (p *process) socketPath() string { return filepath.Join(p.root(proxy.ProcessName), "ui") }

// reconcile returns when the process answers as wanted, or has ended if want is nil. One that an earlier warren has
// started is replaced, since it may be of another release and has lost its way to the API.
func (p *process) reconcile(ctx context.Context, want *host.IngressUI) error {
	if want == nil {
		return p.stop(ctx)
	}
	p.stopped = false
	if err := errors.Join(p.copyResolverFiles(), p.listenForIngress(), p.listenForAPI(ctx)); err != nil {
		return err
	}
	own := *want
	own.Managers = slices.Concat([]string{p.api.Addr().String()}, want.Managers)
	if own.Authorities == "" { // the Cluster has them only after a rotation
		first, err := os.ReadFile(filepath.Join(p.KeysDir, "ca.crt"))
		if err != nil {
			return err
		}
		own.Authorities = string(first)
	}
	config, _ := json.Marshal(own) // plain data can always be encoded
	env := environment()
	given := append([]string{string(config)}, env...)
	if slices.Equal(given, p.given) {
		return nil
	}
	p.forget()
	root := p.root(processName)
	if err := errors.Join(daemon.Stop(ctx, p.RunDir, processName), writeReadable(root+"/config.json", config)); err != nil {
		return err
	}
	program := daemon.Program{Name: processName, RunDir: p.RunDir, Args: []string{root}, Env: env, Files: p.socket, OnRunning: p.OnRunning}
	if _, err := program.Ensure(ctx); err != nil {
		return err
	}
	running, cancel := context.WithCancel(ctx)
	go func() {
		defer cancel()
		_ = daemon.Wait(running, p.RunDir, processName)
	}()
	p.given, p.exited, p.cancel = given, running.Done(), cancel
	for _, name := range meta.SortedKeys(want.Relays) {
		err := p.probe(running, name)
		if running.Err() != nil {
			return p.exitError()
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (p *process) stop(ctx context.Context) error {
	if p.stopped {
		return nil
	}
	p.release()
	err := errors.Join(daemon.Stop(ctx, p.RunDir, processName), osfile.Remove(p.socketPath()))
	p.stopped = err == nil
	return err
}

func environment() []string {
	c := dial.CurrentProxy()
	env := []string{"GOMEMLIMIT=" + memoryLimit, "GOGC=50", "HTTP_PROXY=" + c.HTTPProxy, "HTTPS_PROXY=" + c.HTTPSProxy, "NO_PROXY=" + c.NoProxy,
		"SSL_CERT_FILE=" + os.Getenv("SSL_CERT_FILE"), "SSL_CERT_DIR=" + os.Getenv("SSL_CERT_DIR")}
	return slices.DeleteFunc(env, func(v string) bool { return strings.IndexByte(v, '=') == len(v)-1 })
}

// copyResolverFiles lets the process resolve names. Go reads these files again when they have changed.
func (p *process) copyResolverFiles() error {
	for _, name := range []string{"/etc/resolv.conf", "/etc/hosts"} {
		data, _ := os.ReadFile(name) // an empty file means the same as none
		if err := writeReadable(p.root(processName)+name, data); err != nil {
			return err
		}
	}
	return nil
}

// writeReadable writes a file that everybody can read, whatever the umask. The run directory is in memory.
func writeReadable(path string, data []byte) error {
	dir := filepath.Dir(path)
	if err := errors.Join(os.MkdirAll(dir, 0o700), os.Chmod(dir, 0o711), osfile.Replace(path, data, 0o644)); err != nil {
		return err
	}
	return os.Chmod(path, 0o644)
}

func (p *process) listenForIngress() error {
	if p.socket != nil {
		return nil
	}
	path := p.socketPath()
	dir := filepath.Dir(path) // only root and the ingress can reach it
	if err := errors.Join(os.MkdirAll(dir, 0o700), os.Chmod(dir, 0o711), osfile.Remove(path)); err != nil {
		return err
	}
	l, err := net.ListenUnix("unix", &net.UnixAddr{Name: path, Net: "unix"})
	if err != nil {
		return err
	}
	defer l.Close() // Go would wake warren up for each connection
	l.SetUnlinkOnClose(false)
	if err := os.Chmod(path, 0o666); err != nil {
		return err
	}
	fd, err := daemon.Dup(l)
	if err == nil {
		p.socket = []int{fd}
	}
	return err
}

func (p *process) listenForAPI(ctx context.Context) error {
	if p.api != nil {
		return nil
	}
	l, err := new(net.ListenConfig).Listen(ctx, "tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	p.api = l
	go func() {
		defer l.Close() // the process then turns to the other managers
		if err := p.ServeAPI(ctx, l); !errors.Is(err, net.ErrClosed) && ctx.Err() == nil {
			p.Log.Error(err, "cannot serve the API to the published page")
		}
	}()
	return nil
}

// probe asks for the document of a page, as the ingress would.
func (p *process) probe(ctx context.Context, name string) error {
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", p.socketPath())
	}
	client := http.Client{Timeout: probeTimeout, Transport: &http.Transport{DialContext: dial, DisableKeepAlives: true}}
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+name+"/", nil)
	if err != nil {
		return err
	}
	response, err := client.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK { // a restart would not help, and would end the other pages
		text, _ := io.ReadAll(io.LimitReader(response.Body, 200))
		p.refusal = fmt.Sprintf("%s answers %s: %s", name, response.Status, bytes.TrimSpace(text))
	}
	return nil
}

// exitError has the reason that the process has logged, be it an error or a crash.
func (p *process) exitError() error {
	log, _ := os.ReadFile(daemon.LogPath(p.RunDir, processName))
	for line := range strings.Lines(string(log)) {
		isReason := func(prefix string) bool { return strings.HasPrefix(line, prefix) }
		if slices.ContainsFunc([]string{"warrenctl: ", "fatal error: ", "panic: "}, isReason) {
			return fmt.Errorf("warren ui has exited: %.200s", strings.TrimSpace(line))
		}
	}
	return errors.New("warren ui has exited")
}

// forget stops watching the process.
func (p *process) forget() {
	if p.cancel != nil {
		p.cancel()
	}
	p.given, p.exited, p.cancel, p.refusal = nil, nil, nil, ""
}

// release also closes warren's sockets.
func (p *process) release() {
	p.forget()
	for _, fd := range p.socket {
		_ = unix.Close(fd)
	}
	if p.api != nil {
		_ = p.api.Close()
	}
	p.socket, p.api = nil, nil
}
