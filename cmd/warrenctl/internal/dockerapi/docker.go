// Package dockerapi has the verb docker-socket, which passes the connections of Docker's tools on to a manager.
package dockerapi

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"

	"github.com/urfave/cli/v2"

	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/runtime/client"
)

// Command returns the verb docker-socket.
func Command(p *ctl.Program) *cli.Command {
	return &cli.Command{
		Name: "docker-socket", Usage: "let docker on this computer read the cluster",
		Description: "This serves the reading part of Docker's API, with your rights, until it is interrupted. It prints the value of\n" +
			"DOCKER_HOST with which docker ps, inspect, logs, stats and events show the tasks of the cluster.",
		Action: p.Connected(run),
	}
}

func run(p *ctl.Program, c *cli.Context, s *client.Store) error {
	if c.NArg() > 0 {
		return ctl.Usagef("docker-socket takes no arguments")
	}
	probe, err := dial(c.Context, s)
	if err != nil {
		return err
	}
	_ = probe.Close()
	path, err := socketPath(p, c)
	if err != nil {
		return err
	}
	l, err := listen(path)
	if err != nil {
		return err
	}
	var conns sync.WaitGroup
	defer conns.Wait()
	ctx, cancel := context.WithCancel(c.Context)
	defer cancel()
	defer l.Close()
	context.AfterFunc(ctx, func() { _ = l.Close() })
	p.Printf("export DOCKER_HOST=%s\n", quote("unix://"+filepath.ToSlash(path)))
	for {
		local, err := l.Accept()
		if err != nil {
			return cmp.Or(ctx.Err(), err)
		}
		conns.Go(func() { forward(ctx, s, local) })
	}
}

// socketPath returns the same path each time, so that a context of Docker can name it.
func socketPath(p *ctl.Program, c *cli.Context) (string, error) {
	flags := p.ReadClientFlags(c)
	to, errEndpoint := p.ResolveEndpoint(flags)
	config, errConfig := p.ConfigPath(flags)
	if err := cmp.Or(errEndpoint, errConfig); err != nil {
		return "", err
	}
	name := strings.NewReplacer("/", "_", `\`, "_", ":", "_").Replace(cmp.Or(flags.Context, to.Context, "default"))
	return filepath.Abs(filepath.Join(filepath.Dir(config), "sockets", name+".sock"))
}

// listen makes a socket in a directory that only the user can enter: whoever connects has the user's rights.
func listen(path string) (net.Listener, error) {
	dir := filepath.Dir(path)
	if err := cmp.Or(os.MkdirAll(dir, 0o700), os.Chmod(dir, 0o700)); err != nil {
		return nil, err
	}
	if other, err := net.Dial("unix", path); err == nil {
		_ = other.Close()
		return nil, fmt.Errorf("another warrenctl docker-socket serves %s; use that one, or end it", path)
	}
	if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) { // one that was killed has left it
		return nil, err
	}
	l, err := net.Listen("unix", path)
	if errors.Is(err, syscall.EINVAL) {
		err = ctl.WithHint(fmt.Errorf("%s is too long for a socket", path), "--config FILE, in a directory with a shorter path")
	}
	return l, err
}

func quote(word string) string {
	if !strings.ContainsAny(word, " \t'\"$`&;()<>|*?\\") {
		return word
	}
	return "'" + strings.ReplaceAll(word, "'", `'\''`) + "'"
}

func dial(ctx context.Context, s *client.Store) (net.Conn, error) {
	conn, err := s.DialDocker(ctx)
	if errors.Is(err, client.ErrUnavailable) { // the manager may have just gone, and the client now prefers another
		conn, err = s.DialDocker(ctx)
	}
	return conn, err
}

// forward carries a connection until either side or ctx ends.
func forward(ctx context.Context, s *client.Store, local net.Conn) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	context.AfterFunc(ctx, func() { _ = local.Close() })
	remote, err := dial(ctx, s)
	if err != nil {
		refuse(local, err)
		return
	}
	go func() {
		_, _ = io.Copy(remote, local) // Docker's client reports a cut
		cancel()
	}()
	_, _ = io.Copy(local, remote)
}

// refuse answers a request with an error in Docker's format, so that the user reads it where it matters.
func refuse(local net.Conn, why error) {
	request, err := http.ReadRequest(bufio.NewReader(local))
	if err != nil {
		return
	}
	body, _ := json.Marshal(map[string]string{"message": why.Error()}) // plain data can always be encoded
	answer := http.Response{StatusCode: http.StatusServiceUnavailable, ProtoMajor: 1, ProtoMinor: 1, Request: request, Close: true,
		Header: http.Header{"Content-Type": {"application/json"}}, Body: io.NopCloser(bytes.NewReader(body)), ContentLength: int64(len(body))}
	_ = answer.Write(local) // the client is gone
}
