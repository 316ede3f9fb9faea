package main

import (
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"warren.io/warren/e2e/testbed"
)

// The inputs of the commands.
const (
	largeFile  = 200 << 20
	smallFiles = 5000
	logLines   = 100_000
)

// commandLine is the client of a peer, on the socket of its machine.
type commandLine struct {
	host    *testbed.Host
	program string
	env     []string
}

// run runs a command as a user would, with the standard input from a file or none, and returns what it has printed.
func (l commandLine) run(ctx context.Context, stdin string, args ...string) string {
	cmd := exec.CommandContext(ctx, l.program, args...)
	cmd.Env = l.env
	if stdin != "" {
		in := must(os.Open(stdin))
		defer in.Close()
		cmd.Stdin = in
	}
	return must(output(cmd))
}

// command is a row of the table: what people type for the same job, first at Warren.
type command struct {
	name   string
	rounds int
	lines  [2]string // commands, separated by semicolons; $N is the number of the round
	stdin  string
	prints string // has to be in the output
	// prepare runs before each round, and is not timed.
	prepare func(round int)
}

// measureCommands times whole processes of warrenctl and docker in turn, for the commands that people type all day.
func measureCommands(ctx context.Context, b *bench) {
	b.install()
	bed := b.network()
	n := must(b.startWarren(ctx, peerHost(bed, "warren"), "run", "--node-name", "warren"))
	d := installDocker(ctx, peerHost(bed, "docker"))
	d.install(docker + "/bin/docker")
	d.startContainerd(ctx)
	d.startDockerd(ctx)
	dir := must(os.MkdirTemp(diskOf(n.host), "inputs-"))
	clients := [2]commandLine{
		{n.host, b.warrenctl, []string{"HOME=" + dir, "WARREN_SERVER=unix://" + filepath.Join(n.host.RunDir, "warren.sock")}},
		{d.host, d.file("bin/docker"), []string{"HOME=" + dir, "DOCKER_HOST=unix://" + d.api.address}},
	}
	c := b.newStandings()
	c.table.columns = []string{"Warren", "Docker " + d.version(ctx)}

	images := newToolImages(ctx, b, dir, n.host, d.host)
	check(os.WriteFile(filepath.Join(dir, "box.yaml"), fmt.Appendf(nil, boxService, toolImage, logLines), 0o600))
	clients[0].run(ctx, "", "image", "import", images.small)
	clients[0].run(ctx, "", "apply", "-f", filepath.Join(dir, "box.yaml"), "--wait")
	clients[1].run(ctx, "", "load", "-i", images.small)
	clients[1].run(ctx, "", "run", "-d", "--name", "box", toolImage, "sh", "-c", fmt.Sprintf("seq %d; exec sleep 1d", logLines))
	for _, x := range dailyCommands(b, dir, images) {
		c.compare(row{Name: x.name, Unit: "ms", Samples: x.rounds}, x.time(ctx, clients))
	}
	c.conclude()
}

const boxService = `apiVersion: warren.io/v1
kind: Service
metadata: {name: box}
spec: {image: "%s", command: [sh, -c, "seq %d; exec sleep 1d"]}
`

func dailyCommands(b *bench, dir string, images *toolImages) []command {
	often, seldom := b.rounds(40, 10), b.rounds(5, 2)
	large, tree := writeInputs(dir)
	both := func(line string) [2]string { return [2]string{line, line} }
	last, runLarge := strconv.Itoa(logLines), "; run --rm "+images.largeName+":$N true"
	return []command{
		{name: "List", rounds: often, lines: [2]string{"get tasks", "ps"}, prints: "box"},
		{name: "Inspect", rounds: often, lines: [2]string{"get service/box -o json", "inspect box"}, prints: toolImage},
		{name: "The last 10 lines of a log", rounds: often, lines: both("logs --tail 10 box"), prints: last},
		{name: "100,000 lines of a log", rounds: seldom, lines: both("logs box"), prints: "50000\n"},
		{name: "`exec true`", rounds: often, lines: both("exec box true")},
		{name: "`run --rm true`", rounds: often / 2, lines: both("run --rm " + toolImage + " true")},
		{name: "200 MiB into `exec -i`", rounds: seldom, lines: both("exec -i box dd of=/dev/null bs=64k"), stdin: large},
		{name: "`cp` of 200 MiB", rounds: seldom, lines: both("cp " + large + " box:/large-$N")},
		{name: "`cp` of 200 MiB back", rounds: seldom, lines: both("cp box:/large-$N " + dir + "/back"),
			prepare: func(int) { check(os.RemoveAll(dir + "/back")) }},
		{name: "`cp` of 5,000 files", rounds: seldom, lines: both("cp " + tree + " box:/tree-$N")},
		{name: "Import of 300 MiB, and a run", rounds: min(seldom, 3), prepare: images.save,
			lines: [2]string{"image import " + images.large + runLarge, "load -i " + images.large + runLarge}},
		{name: "Pull of 300 MiB, and a run", rounds: min(seldom, 3), prepare: images.push,
			lines: both("run --rm " + images.largeName + ":pushed-$N true")},
	}
}

// time returns the median of each client in milliseconds. They take turns, and each begins with nothing left to write.
func (x command) time(ctx context.Context, clients [2]commandLine) []float64 {
	var took [2]samples
	for round := range x.rounds {
		for i, client := range clients {
			if x.prepare != nil {
				x.prepare(round)
			}
			unix.Sync()
			printed := ""
			took[i] = append(took[i], timed(func() {
				for line := range strings.SplitSeq(strings.ReplaceAll(x.lines[i], "$N", strconv.Itoa(round)), ";") {
					printed += client.run(ctx, x.stdin, strings.Fields(line)...)
				}
			}))
			if !strings.Contains(printed, x.prints) {
				check(fmt.Errorf("%s: %s has not printed %q, but %.200q", client.host.Name, x.lines[i], x.prints, printed))
			}
		}
	}
	return []float64{milliseconds(took[0].median()), milliseconds(took[1].median())}
}

// writeInputs returns a large file, and a tree of small ones.
func writeInputs(dir string) (large, tree string) {
	random := rand.NewChaCha8([32]byte{})
	write := func(path string, size int64) {
		check(os.MkdirAll(filepath.Dir(path), 0o755))
		f := must(os.Create(path))
		must(io.CopyN(f, random, size))
		check(f.Close())
	}
	large, tree = filepath.Join(dir, "large"), filepath.Join(dir, "tree")
	write(large, largeFile)
	for i := range smallFiles {
		write(filepath.Join(tree, strconv.Itoa(i%10), strconv.Itoa(i%100), strconv.Itoa(i)), int64(100+i%4000))
	}
	return large, tree
}
