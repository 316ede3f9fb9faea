package sites

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/urfave/cli/v2"

	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/relaylogin"
	"warren.io/warren/runtime/addons/sites/fleet"
)

const defaultParallel = 10

// splitPending returns the names of the sites that are installed, and of those that are not yet.
func splitPending(sites []fleet.Status) (installed, pending []string) {
	for _, s := range sites {
		if s.State == fleet.Pending {
			pending = append(pending, s.Name)
		} else {
			installed = append(installed, s.Name)
		}
	}
	return installed, pending
}

func eachCommand(p *ctl.Program, execute ctl.Execute) *cli.Command {
	return &cli.Command{
		Name: "each", Usage: "run a command of warrenctl at many sites", ArgsUsage: "SITES -- VERB...",
		Description: selectionHelp + "\nEach line of output begins with its site.\n" +
			"The command fails if it fails at any site.\n" +
			"With several sites, or with labels, a file that the verb writes is named SITE_FILE.\n" +
			"With --list, the command shows the effect, asks, and begins with one site: warrenctl help sites",
		Flags: append([]cli.Flag{
			&cli.IntFlag{Name: "parallel", Value: defaultParallel, Usage: "how many sites at a time"},
			&cli.BoolFlag{Name: "fail-fast", Usage: "begin no further site after a failure"},
		}, listFlags()...),
		Action: action(p, func(o *office, c *cli.Context) error { return o.each(c, execute) }),
	}
}

func (o *office) each(c *cli.Context, execute ctl.Execute) error {
	verb := c.Args().Tail()
	if len(verb) == 0 {
		return usageError(c)
	}
	if c.Int("parallel") < 1 {
		return ctl.Usagef("--parallel must be 1 or more")
	}
	if err := checkNoTarget(verb); err != nil {
		return err
	}
	if err := checkListFlags(c); err != nil {
		return err
	}
	sites, err := o.selectSites(c.Context, c.Args().First())
	if err != nil {
		return err
	}
	if c.IsSet("list") && len(sites) > 0 {
		return o.eachOfList(c, execute, sites)
	}
	installed, pending := splitPending(sites)
	if len(pending) > 0 {
		o.Note("skipped, since not installed yet: %s", strings.Join(pending, ","))
	}
	if len(installed) == 0 {
		return ctl.WithHint(errors.New("no installed site is selected"), "warrenctl site list")
	}
	stdin := sync.OnceValues(func() ([]byte, error) { return io.ReadAll(o.In) })
	r := round{sites: installed, parallel: c.Int("parallel"), failFast: c.Bool("fail-fast")}
	r.ownFiles = needsOwnFiles(c.Args().First(), len(installed))
	return r.run(o.Program, c, func(p *ctl.Program, flags ctl.ClientFlags) int {
		p.In = &replay{source: stdin}
		return execute(p, c.Context, atSite(flags, verb))
	})
}

func atSite(flags ctl.ClientFlags, verb []string) []string {
	return append([]string{"--config=" + flags.Config, "--context=" + flags.Context}, verb...)
}

// needsOwnFiles reports whether outputs are named after their sites. Labels may select another site each time, which
// must not overwrite the file of the last one. A single site that is selected by name keeps the path.
func needsOwnFiles(selection string, sites int) bool {
	return sites > 1 || strings.Contains(selection, "=")
}

// checkNoTarget refuses the flags that would send the command to one cluster many times.
func checkNoTarget(verb []string) error {
	for _, word := range verb {
		if word == "--" {
			break
		}
		name, _, _ := strings.Cut(strings.TrimLeft(word, "-"), "=")
		if strings.HasPrefix(word, "-") && (name == "context" || name == "server") {
			return ctl.Usagef("site each chooses the cluster; remove --%s", name)
		}
	}
	return nil
}

// replay gives each site all of stdin, which is read only if a verb wants it.
type replay struct {
	source func() ([]byte, error)
	reader io.Reader
}

func (r *replay) Read(b []byte) (int, error) {
	if r.reader == nil {
		data, err := r.source()
		if err != nil {
			return 0, err
		}
		r.reader = bytes.NewReader(data)
	}
	return r.reader.Read(b)
}

// round does the same at many sites, in their order.
type round struct {
	sites    []string
	parallel int
	failFast bool
	ownFiles bool
	// startsSmall begins with one site at a time, and allows one more for each success.
	startsSmall bool
	// isStopped, if not nil, is asked before each site.
	isStopped func() bool
	// mask, if not nil, rewrites each line of output.
	mask func(site, line string) string
}

// run calls visit with a program for each site. visit returns an exit code.
func (r round) run(p *ctl.Program, c *cli.Context, visit func(*ctl.Program, ctl.ClientFlags) int) error {
	return r.result(r.visitAll(p, c, visit))
}

// visitAll returns the exit codes of the sites that it has begun.
func (r round) visitAll(p *ctl.Program, c *cli.Context, visit func(*ctl.Program, ctl.ClientFlags) int) map[string]int {
	var (
		mu      sync.Mutex // for the output, codes and withheld
		codes   = map[string]int{}
		failed  atomic.Bool
		running sync.WaitGroup
		width   int
	)
	for _, site := range r.sites {
		width = max(width, len(site))
	}
	writer := func(site string, emit func(line string)) *ctl.LineWriter {
		return &ctl.LineWriter{Emit: func(lines []string) error {
			mu.Lock()
			defer mu.Unlock()
			for _, line := range lines {
				if r.mask != nil {
					line = r.mask(site, line)
				}
				emit(fmt.Sprintf("%-*s | %s", width, site, line))
			}
			return nil
		}}
	}
	config := p.ReadClientFlags(c).Config
	slots := make(chan struct{}, min(r.parallel, len(r.sites)))
	withheld := 0 // the slots that are taken until sites succeed
	for r.startsSmall && withheld < min(r.parallel, len(r.sites))-1 {
		slots <- struct{}{}
		withheld++
	}
	for _, site := range r.sites {
		slots <- struct{}{}
		if c.Err() != nil || r.failFast && failed.Load() || r.isStopped != nil && r.isStopped() {
			break
		}
		running.Go(func() {
			defer func() { <-slots }()
			out := writer(site, func(line string) { p.Printf("%s\n", line) })
			errs := writer(site, func(line string) { p.Note("%s", line) })
			own := &ctl.Program{Context: c.Context, Out: out, Err: errs, Now: p.Now, Getenv: p.Getenv, Embedded: true}
			if r.ownFiles {
				own.OneOfSites = site
			}
			code := visit(own, ctl.ClientFlags{Config: config, Context: relaylogin.Prefix + site})
			out.Flush()
			errs.Flush()
			if code != ctl.CodeOK {
				failed.Store(true)
			}
			mu.Lock()
			defer mu.Unlock()
			codes[site] = code
			if code == ctl.CodeOK && withheld > 0 {
				withheld--
				<-slots
			}
		})
	}
	running.Wait()
	return codes
}

// result names the sites that are left to do. It keeps the exit code if they agree on one, as diff needs.
func (r round) result(codes map[string]int) error {
	var failed, skipped []string
	exit := ctl.CodeFailed
	for _, site := range r.sites {
		switch code, begun := codes[site]; {
		case !begun:
			skipped = append(skipped, site)
		case code != ctl.CodeOK:
			if len(failed) > 0 && code != exit {
				code = ctl.CodeFailed
			}
			exit = code
			failed = append(failed, site)
		}
	}
	if len(failed)+len(skipped) == 0 {
		return nil
	}
	err := fmt.Errorf("not successful at %d of %s: %s", len(failed), ctl.Plural(len(r.sites), "site"),
		strings.Join(failed, ","))
	if len(skipped) > 0 {
		err = fmt.Errorf("%w\nnot begun: %s", err, strings.Join(skipped, ","))
	}
	return &ctl.ExitError{Err: err, Code: exit}
}
