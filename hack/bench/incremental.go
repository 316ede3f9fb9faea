package main

import (
	"context"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"runtime/debug"
	"syscall"
	"time"
)

// measureIncremental compares backups of an SQLite database with restic's. Each step is a process that derives its key
// and has a warm cache. Both write to a directory, with their defaults, until the data is on disk.
func measureIncremental(ctx context.Context, b *bench) {
	dir := must(os.MkdirTemp("", "warren-bench-"))
	defer os.RemoveAll(dir)
	program := filepath.Join(dir, "benchmark")
	must(output(exec.CommandContext(ctx, "go", "build", "-o", program, "./hack/bench/backup")))
	for _, megabytes := range []int{200, 2000}[:b.rounds(2, 1)] {
		compareWithRestic(ctx, b, program, filepath.Join(dir, "work"), megabytes)
	}
}

// addOrders adds rows of about 250 bytes. The index on the customer scatters the changes over the file.
func addOrders(ctx context.Context, file string, rows int) {
	must(output(exec.CommandContext(ctx, "sqlite3", file, fmt.Sprintf(`
		CREATE TABLE IF NOT EXISTS orders(id INTEGER PRIMARY KEY, customer INTEGER, note TEXT);
		INSERT INTO orders(customer, note)
			SELECT abs(random() %% 1000000), 'paid at the counter, receipt ' || hex(randomblob(95))
			FROM generate_series(1, %d);
		CREATE INDEX IF NOT EXISTS by_customer ON orders(customer);`, rows))))
}

// backupCost is what one process has taken.
type backupCost struct{ seconds, memory, stored float64 }

func runBackupStep(ctx context.Context, dir, target string, args ...string) backupCost {
	cmd := exec.CommandContext(ctx, args[0], args[1:]...)
	cmd.Dir = dir
	cmd.Env = append(os.Environ(), "RESTIC_PASSWORD=correct horse", "RESTIC_REPOSITORY="+target,
		"RESTIC_CACHE_DIR="+target+"-cache")
	// A child starts with the peak memory of this process.
	debug.FreeOSMemory()
	check(os.WriteFile("/proc/self/clear_refs", []byte("5"), 0))
	before := bytesBelow(target)
	took := timeSynced(dir, func() { must(output(cmd)) })
	peak := cmd.ProcessState.SysUsage().(*syscall.Rusage).Maxrss
	return backupCost{took.Seconds(), float64(peak) / 1024, bytesBelow(target) - before}
}

func bytesBelow(dir string) (sum float64) {
	check(filepath.Walk(dir, func(_ string, info fs.FileInfo, err error) error {
		if err == nil && !info.IsDir() {
			sum += float64(info.Size())
		}
		return err
	}))
	return sum
}

func compareWithRestic(ctx context.Context, b *bench, program, dir string, megabytes int) {
	defer os.RemoveAll(dir)
	in := func(name string) string { return filepath.Join(dir, name) }
	for _, name := range []string{"data", "warren", "restic", "warren-out"} {
		check(os.MkdirAll(in(name), 0o700))
	}
	add := func(r row) {
		r.Name = fmt.Sprintf("%d MB: %s", megabytes, r.Name)
		b.report.add(r)
	}
	ratio := func(name string, ours, theirs float64, unit string) row {
		note := fmt.Sprintf("Warren %s, restic %s %s", figure(ours), figure(theirs), unit)
		return row{Name: name + ", to restic's", Value: ours / theirs, Unit: "times", Max: 1, Hard: true, Note: note}
	}
	compare := func(name string, warren, restic []string) (ours, theirs backupCost) {
		ours = runBackupStep(ctx, dir, in("warren"), warren...)
		theirs = runBackupStep(ctx, dir, in("restic"), restic...)
		took := ratio(name+", time", ours.seconds, theirs.seconds, "s")
		took.Hard = name != "unchanged" // which mostly compares the derivation of keys
		add(took)
		note := "restic " + figure(theirs.memory)
		add(row{Name: name + ", peak memory", Value: ours.memory, Unit: "MiB", Max: 100, Hard: true, Note: note})
		return ours, theirs
	}
	backup := func(name string) (ours, theirs backupCost) {
		warren := []string{program, "backup", in("warren"), in("data"), in("warren-cache")}
		return compare(name, warren, []string{"restic", "backup", "--quiet", "data"})
	}
	runBackupStep(ctx, dir, in("restic"), "restic", "init", "--repository-version", "2") // which compresses

	addOrders(ctx, in("data/shop.db"), megabytes*4000)
	first, theirs := backup("first backup")
	add(row{Name: "first backup, size", Value: first.stored / 1e6, Unit: "MB",
		Note: fmt.Sprintf("restic %s, database %s", figure(theirs.stored/1e6), figure(bytesBelow(in("data"))/1e6))})

	addOrders(ctx, in("data/shop.db"), 270)
	second, theirs := backup("270 new rows")
	add(ratio("270 new rows, size", second.stored/1e6, theirs.stored/1e6, "MB"))
	add(row{Name: "270 new rows, to the first", Value: 100 * second.stored / first.stored, Unit: "%", Max: 3, Hard: true})

	began := time.Now()
	idle, theirs := backup("unchanged")
	written := len(writtenSince(in("warren-cache"), began))
	add(row{Name: "unchanged, size", Value: idle.stored, Unit: "bytes", Zero: true, Hard: true,
		Note: "restic " + figure(theirs.stored)})
	add(row{Name: "unchanged, local writes", Value: float64(written), Unit: "files", Zero: true, Hard: true})

	compare("restore", []string{program, "restore", in("warren"), in("warren-out")},
		[]string{"restic", "restore", "latest", "--target", in("restic-out")})
	for _, restored := range []string{"warren-out/shop.db", "restic-out/data/shop.db"} {
		must(output(exec.CommandContext(ctx, "cmp", in("data/shop.db"), in(restored))))
	}
}
