// Package debug has the verb debug.
package debug

import (
	"archive/tar"
	"cmp"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"warren.io/warren/apis/rpc"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/oneoff"
	"warren.io/warren/cmd/warrenctl/internal/printer"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/store"
)

// Command returns the verb debug.
func Command(p *ctl.Program) *cli.Command {
	return &cli.Command{
		Name: "debug", Usage: "run tools beside a task or on a node, or collect a bug report",
		ArgsUsage: "TASK|node/NAME --image IMAGE [-it] [-- COMMAND] | bundle",
		Subcommands: append(oneoff.DebugCommands(p), &cli.Command{
			Name: "bundle", Usage: "create a diagnostic archive of the node and all resources, without secrets", Action: p.Connected(writeDebugBundle),
			Description: "The archive holds versions, readiness, resources as YAML, events, explanations of what is not running, metrics, goroutines,\n" +
				"memory and disk usage of the node, and the last lines of warren's log. Values of environment variables and anything that\n" +
				"looks like a password in arguments are replaced by " + redacted + "; Secret resources and the node's\n" +
				"keys are never included. errors.txt lists missing parts. The file is readable only by you (mode 0600); check it before you\n" +
				"send it. The command prints its path on stdout and its content on stderr.",
			Flags: []cli.Flag{
				&cli.StringFlag{Name: "output", Aliases: []string{"o"}, Usage: "write to this `FILE` (default: warren-debug-NODE-TIME.tar.gz in the current directory)"},
				&cli.BoolFlag{Name: "with-env", Usage: "include the values of environment variables"},
				&cli.BoolFlag{Name: "logs", Usage: fmt.Sprintf("include the last %d log lines of each task, unchanged", bundleLogLines)},
			},
		}),
	}
}

// partTimeout limits each part, since a hanging node is a common reason for a report.
const partTimeout = 10 * time.Second

// reportCollector collects the parts of a report.
type reportCollector struct {
	*ctl.Program
	client  *client.Store
	archive *reportArchive
	info    rpc.Info
	withEnv bool
	logs    bool
}

func writeDebugBundle(p *ctl.Program, c *cli.Context, s *client.Store) error {
	v := &reportCollector{Program: p, client: s, withEnv: c.Bool("with-env"), logs: c.Bool("logs")}
	infoErr := withPartTimeout(c.Context, func(ctx context.Context) (err error) { v.info, err = s.Info(ctx); return err })
	if errors.Is(infoErr, store.ErrUnavailable) || c.Context.Err() != nil {
		return infoErr // nothing else will answer either
	}
	name := fmt.Sprintf("warren-debug-%s-%s", cmp.Or(v.info.Node, "unknown"), p.Now().UTC().Format("20060102T150405Z"))
	out, err := p.ClaimOutputOr(c.String("output"), name, ".tar.gz")
	if err != nil {
		return err
	}
	defer out.Release()
	path := out.Path
	archive, err := newReportArchive(path, name, p.Now())
	if err != nil {
		return fmt.Errorf("debug bundle: %w", err)
	}
	v.archive = archive
	defer v.archive.discard()
	v.archive.addError("node", infoErr)
	v.collect(c.Context)
	if c.Context.Err() != nil {
		return c.Context.Err()
	}
	if err := v.archive.finish(v.omitted()); err != nil {
		return fmt.Errorf("debug bundle: write %s: %w", path, err)
	}
	v.printSummary()
	p.Printf("%s\n", path)
	return nil
}

// withPartTimeout runs f with a timeout.
func withPartTimeout(ctx context.Context, f func(context.Context) error) error {
	timed, cancel := context.WithTimeout(ctx, partTimeout)
	defer cancel()
	err := f(timed)
	if err != nil && ctl.TimedOut(ctx, timed, err) {
		err = fmt.Errorf("no answer within %s", partTimeout)
	}
	return err
}

// omitted lists what the report deliberately does not contain.
func (v *reportCollector) omitted() []string {
	out := []string{"keys, registry credentials and Secret resources: never included"}
	if !v.withEnv {
		out = append(out, "values of environment variables, and anything that looks like a password: replaced by "+redacted+" (--with-env includes the former)")
	}
	if !v.logs {
		out = append(out, "logs of tasks (--logs includes them)")
	}
	return out
}

// printSummary prints the content of the archive.
func (v *reportCollector) printSummary() {
	t := printer.Table{}
	for _, e := range v.archive.entries {
		t = append(t, []string{"  " + e.name, fmt.Sprint(e.size)})
	}
	t.Print(v.Err)
	for _, line := range v.omitted() {
		v.Note("omitted: %s", line)
	}
	for _, line := range v.archive.errors {
		v.Note("missing: %s", line)
	}
}

// Size limits of a report before compression.
const (
	maxBundlePart = 16 << 20
	maxBundle     = 128 << 20
)

// reportArchive is an archive that appears when it is complete. It keeps the first write error until the end.
type reportArchive struct {
	path, dir string
	now       time.Time
	file      *os.File // nil once closed
	gz        *gzip.Writer
	tar       *tar.Writer
	err       error
	remaining int // remaining size

	entries []archiveEntry
	errors  []string // missing parts, one line each
}

type archiveEntry struct {
	name string
	size int
}

// newReportArchive creates an archive in which everything is in one directory, dir. It is written to a temporary file next to
// path, readable only by its owner, and renamed at the end, so that an existing file is not lost and its mode does not apply.
func newReportArchive(path, dir string, now time.Time) (*reportArchive, error) {
	if info, err := os.Stat(path); err == nil && info.IsDir() {
		return nil, fmt.Errorf("%s is a directory; name a file in it", path)
	}
	f, err := os.CreateTemp(filepath.Dir(path), ".warren-debug-*") // mode 0600
	if err != nil {
		return nil, err
	}
	b := &reportArchive{path: path, dir: dir, now: now, file: f, gz: gzip.NewWriter(f), remaining: maxBundle}
	b.tar = tar.NewWriter(b.gz)
	return b, nil
}

// add adds a file, truncated to the remaining size.
func (b *reportArchive) add(name string, data []byte) {
	if room := min(b.remaining, maxBundlePart); len(data) > room {
		data = data[:room]
		b.addError(name, fmt.Errorf("truncated after %d bytes", room))
	}
	b.remaining -= len(data)
	b.put(name, data)
}

func (b *reportArchive) put(name string, data []byte) {
	if b.err != nil {
		return
	}
	b.err = b.tar.WriteHeader(&tar.Header{Name: b.dir + "/" + name, Mode: 0o600, Size: int64(len(data)), ModTime: b.now, Typeflag: tar.TypeReg})
	if b.err == nil {
		_, b.err = b.tar.Write(data)
	}
	b.entries = append(b.entries, archiveEntry{name, len(data)})
}

// addError records that a part is missing, if err is not nil.
func (b *reportArchive) addError(name string, err error) {
	if err != nil {
		b.errors = append(b.errors, name+": "+strings.Join(strings.Fields(err.Error()), " "))
	}
}

// finish adds the list of errors and a README, and moves the archive to its place.
func (b *reportArchive) finish(leftOut []string) error {
	if len(b.errors) > 0 {
		b.put("errors.txt", []byte(strings.Join(b.errors, "\n")+"\n"))
	}
	text := "A report on a Warren node by warrenctl debug bundle, " + b.now.UTC().Format(time.RFC3339) + ".\n\nContents, with sizes in bytes:\n"
	for _, e := range b.entries {
		text += fmt.Sprintf("  %s %d\n", e.name, e.size)
	}
	text += "\nOmitted:\n"
	for _, l := range leftOut {
		text += "  " + l + "\n"
	}
	b.put("README.txt", []byte(text))
	err := errors.Join(b.err, b.tar.Close(), b.gz.Close(), b.file.Sync(), b.file.Close()) // Windows does not rename an open file
	if err == nil {
		err = os.Rename(b.file.Name(), b.path)
	}
	if err == nil {
		b.file = nil
	}
	return err
}

// discard removes an unfinished archive.
func (b *reportArchive) discard() {
	if b.file != nil {
		_ = b.file.Close()
		_ = os.Remove(b.file.Name())
	}
}
