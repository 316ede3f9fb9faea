// Package ui has the verb ui: a web server on loopback that shows clusters with the user's own login. hack/design/ui.md has the design.
package ui

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"warren.io/warren/cmd/warrenctl/internal/contexts"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/ui/site"
)

// defaultPort is fixed so that bookmarks work in the next run.
const defaultPort = 7080

// Command returns the verb ui. The page runs other verbs with execute.
func Command(p *ctl.Program, execute ctl.Execute) *cli.Command {
	return &cli.Command{
		Name: "ui", Usage: "show your clusters as a live page in the browser",
		Description: "The page has your own login and role. It listens on 127.0.0.1 until you press Ctrl-C, and needs the token in the printed address.\n" +
			"It shows all contexts, unless --context or --server names one cluster.\n" +
			"With --publish, the managers serve it to the network instead, and everybody logs in: warrenctl help ui",
		Flags: append([]cli.Flag{
			&cli.IntFlag{Name: "port", Value: defaultPort, Usage: "`PORT` on 127.0.0.1, or 0 for any; if the default is in use, a free one is taken"},
			&cli.BoolFlag{Name: "no-browser", Usage: "only print the address"},
		}, publishFlags()...),
		Action: func(c *cli.Context) error { return runVerb(p, c, execute) },
	}
}

func serve(p *ctl.Program, c *cli.Context, execute ctl.Execute) error {
	ctx, cancel := context.WithCancel(c.Context)
	defer cancel()
	s := newServer(p, execute)
	if err := s.addSites(ctx, p.ReadClientFlags(c)); err != nil {
		return err
	}
	l, err := listen(p, c.Int("port"), c.IsSet("port"))
	if err != nil {
		return err
	}
	base := "http://" + l.Addr().String() + "/"
	p.Printf("%s#token=%s\n", base, s.guard.token)
	p.Note("Open this address in a browser. Anyone on this machine who has it acts with your role, until you press Ctrl-C.")
	if !c.Bool("no-browser") {
		// Other users can read the arguments of a process, so the browser gets a code that works once.
		p.OpenBrowser(base + "#code=" + s.guard.newCode())
	}
	web := &http.Server{Handler: s.handler(), ReadHeaderTimeout: 10 * time.Second, BaseContext: func(net.Listener) context.Context { return ctx }}
	defer context.AfterFunc(ctx, func() { _ = web.Close() })()
	if err := web.Serve(l); !errors.Is(err, http.ErrServerClosed) {
		return err
	}
	return ctx.Err()
}

// addSites adds the cluster that the flags name, or else all contexts, the current one first, and the relay.
func (s *server) addSites(ctx context.Context, flags ctl.ClientFlags) (err error) {
	p := s.program
	add := func(name string, flags ctl.ClientFlags) {
		s.sites = append(s.sites, site.New(ctx, p, name, flags, s.changes.notify))
	}
	if flags.Context != "" || flags.Server != "" || flags.Keys != "" {
		if _, err := p.Dial(flags); err != nil { // this checks the flags, and does not wait for the node
			return err
		}
		p.AwaitRenewal()
		add(cmp.Or(flags.Context, site.Local), flags)
		return nil
	}
	var config contexts.Config
	if path, err := p.ConfigPath(flags); err == nil { // without a home directory there are no logins
		if config, err = contexts.Load(path); err != nil {
			return err
		}
	}
	names := ctl.Collect(config.Contexts, func(x contexts.Context) string { return x.Name })
	slices.Sort(names)
	if i := slices.Index(names, config.Current); i >= 0 {
		names = slices.Insert(slices.Delete(names, i, i+1), 0, config.Current)
	}
	_, noNode := os.Stat(strings.TrimPrefix(ctl.DefaultServer, "unix://"))
	if s.fleet, err = site.NewFleet(ctx, p, flags, s.changes.notify); err != nil {
		return err
	}
	hasLogin := len(names) > 0 || s.fleet != nil
	usesOwnNode := config.Current == "" && noNode == nil && !slices.Contains(names, site.Local)
	if !hasLogin || usesOwnNode {
		add(site.Local, ctl.ClientFlags{Server: ctl.DefaultServer})
	}
	for _, name := range names {
		add(name, ctl.ClientFlags{Context: name, Config: flags.Config})
	}
	return nil
}

func listen(p *ctl.Program, port int, chosen bool) (net.Listener, error) {
	if port < 0 || port > 65535 {
		return nil, ctl.Usagef("--port %d: use a number from 1 to 65535, or 0 for any free port", port)
	}
	l, err := net.Listen("tcp", "127.0.0.1:"+strconv.Itoa(port))
	switch {
	case err == nil:
		return l, nil
	case chosen:
		return nil, ctl.WithHint(fmt.Errorf("--port %d: %w", port, err), "another port, or --port 0 for any")
	}
	p.Note("port %d is in use; taking another", port)
	return net.Listen("tcp", "127.0.0.1:0")
}
