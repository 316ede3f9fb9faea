// Command prog is the process in the containers of the tests: it does what its arguments say.
package main

import (
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"strconv"
	"syscall"
	"time"
	"unsafe"
)

func main() {
	number := 0
	if len(os.Args) > 2 {
		number, _ = strconv.Atoi(os.Args[2])
	}
	switch os.Args[1] {
	case "sleep":
		time.Sleep(time.Hour)
	case "exit":
		fmt.Println("bye")
		os.Exit(number)
	case "trap": // ends in good order on any signal that it is asked with
		wait(number)
	case "work":
		work(number)
	case "ignore":
		signal.Ignore(syscall.SIGTERM)
		fmt.Println("ready")
		time.Sleep(time.Hour)
	case "unfinished":
		fmt.Print("Migrating... ")
		time.Sleep(time.Hour)
	case "lines":
		lines(number)
	case "flood": // fills any pipe once it is asked to
		awaitUSR1()
		lines(1 << 14)
		time.Sleep(time.Hour)
	case "serve": // listens at a port until it is asked not to
		socket, _ := syscall.Socket(syscall.AF_INET, syscall.SOCK_STREAM, 0)
		_, _ = syscall.Bind(socket, &syscall.SockaddrInet4{Port: number}), syscall.Listen(socket, 1000)
		awaitUSR1()
		_ = syscall.Close(socket)
		time.Sleep(time.Hour)
	case "crash":
		lines(number)
		panic("the last words")
	case "oom":
		eat()
	case "oom-child": // loses a child to the lack of memory and goes on
		fmt.Println("child:", exec.Command("/proc/self/exe", "oom").Run())
		wait(number)
	case "deaf": // has no handler, which Go programs have of themselves
		_, _, _ = syscall.RawSyscall6(syscall.SYS_RT_SIGACTION, uintptr(syscall.SIGTERM), uintptr(unsafe.Pointer(&[4]uint64{})), 0, 8, 0, 0)
		fmt.Println("ready")
		time.Sleep(time.Hour)
	case "leave": // a process that outlives this one for a moment
		_ = exec.Command("/proc/self/exe", "brief").Start()
	case "hang": // waits for a child that does not end
		_ = exec.Command("/proc/self/exe", "sleep").Run()
	case "brief":
		time.Sleep(50 * time.Millisecond)
	case "see":
		see(os.Args[2:])
	case "follow":
		follow(os.Args[2])
	case "orphans":
		orphans()
	case "pair":
		pair(os.Args[2])
	case "input": // says whether it has a terminal, and when its input ends
		fmt.Println("terminal", terminal())
		_, _ = io.Copy(io.Discard, os.Stdin)
		fmt.Println("the input has ended")
		time.Sleep(time.Hour)
	case "look":
		look()
		time.Sleep(time.Hour)
	}
}

// pair counts in two files, in the first one first: they never differ by more than one.
func pair(dir string) {
	var files [2]*os.File
	for i, name := range []string{"/a", "/z"} {
		f, err := os.OpenFile(dir+name, os.O_RDWR|os.O_CREATE, 0o600)
		if err != nil {
			panic(err)
		}
		files[i] = f
	}
	fmt.Println("ready")
	for n := 0; ; n++ {
		for _, f := range files {
			_, _ = fmt.Fprintf(io.NewOffsetWriter(f, 0), "%12d", n)
		}
	}
}

func wait(code int) {
	c := make(chan os.Signal, 1)
	signal.Notify(c, syscall.SIGTERM, syscall.SIGINT, syscall.SIGUSR1)
	fmt.Println("ready")
	fmt.Println("got", <-c)
	os.Exit(code)
}

// work exits with code 0 at SIGUSR1. At SIGTERM it exits with a code, or goes on if that is 0. The name of its process
// says how far it has come.
func work(code int) {
	c := make(chan os.Signal, 8)
	signal.Notify(c, syscall.SIGTERM, syscall.SIGUSR1)
	_ = os.WriteFile("/proc/self/comm", []byte("working"), 0)
	for <-c == syscall.SIGTERM {
		if code != 0 {
			os.Exit(code)
		}
		_ = os.WriteFile("/proc/self/comm", []byte("signalled"), 0)
	}
}

func awaitUSR1() {
	c := make(chan os.Signal, 1)
	signal.Notify(c, syscall.SIGUSR1)
	fmt.Println("ready")
	<-c
}

func lines(n int) {
	for i := range n {
		fmt.Fprintf(os.Stdout, "line %d of the output of this process, with some text to be as long as a usual one\n", i)
	}
}

func eat() {
	var all [][]byte
	for {
		b := make([]byte, 1<<20)
		for i := range b {
			b[i] = 1
		}
		all = append(all, b)
		if len(all) > 4096 {
			return
		}
	}
}

// seen is what the process finds around it.
type seen struct {
	Status, Cgroup, Mounts, Hosts, Resolv, HostnameFile, CPUMax string
	Hostname, Cwd                                               string
	Env, Args                                                   []string
	UID, GID                                                    int
	Groups                                                      []int
	WriteRoot, WriteTmp                                         string
}

func look() {
	s := seen{
		Status: read("/proc/self/status"), Cgroup: read("/proc/self/cgroup"), Mounts: read("/proc/self/mounts"),
		Hosts: read("/etc/hosts"), Resolv: read("/etc/resolv.conf"), HostnameFile: read("/etc/hostname"),
		Env: os.Environ(), Args: os.Args, UID: os.Getuid(), GID: os.Getgid(),
	}
	s.Hostname, _ = os.Hostname()
	s.Cwd, _ = os.Getwd()
	s.Groups, _ = os.Getgroups()
	if err := os.WriteFile("/written", nil, 0o600); err != nil {
		s.WriteRoot = err.Error()
	}
	out, _ := json.Marshal(s)
	fmt.Println(string(out))
}

// file is what there is at a path.
type file struct {
	Mode, Text string
	UID, GID   uint32
	Entries    []string
	Size       uint64 // of its file system
}

func see(names []string) {
	all := map[string]file{}
	for _, name := range names {
		info, err := os.Stat(name)
		if err != nil {
			all[name] = file{Text: err.Error()}
			continue
		}
		own := info.Sys().(*syscall.Stat_t)
		f := file{Mode: info.Mode().String(), UID: own.Uid, GID: own.Gid}
		var fs syscall.Statfs_t
		if syscall.Statfs(name, &fs) == nil {
			f.Size = fs.Blocks * uint64(fs.Bsize)
		}
		if info.IsDir() {
			entries, _ := os.ReadDir(name)
			for _, e := range entries {
				f.Entries = append(f.Entries, e.Name())
			}
		} else {
			f.Text = read(name)
		}
		all[name] = f
	}
	out, _ := json.Marshal(all)
	fmt.Println(string(out))
}

// follow prints a file, and again after each SIGHUP.
func follow(name string) {
	c := make(chan os.Signal, 8)
	signal.Notify(c, syscall.SIGHUP)
	for {
		fmt.Println(read(name))
		<-c
	}
}

// orphans leaves processes that end without a parent, and then waits for none of them.
func orphans() {
	for range 5 {
		_ = exec.Command("/proc/self/exe", "leave").Run()
	}
	time.Sleep(time.Hour)
}

func read(name string) string {
	b, err := os.ReadFile(name)
	if err != nil {
		return err.Error()
	}
	return string(b)
}

func terminal() bool {
	var size [4]uint16
	_, _, errno := syscall.Syscall(syscall.SYS_IOCTL, 1, syscall.TIOCGWINSZ, uintptr(unsafe.Pointer(&size)))
	return errno == 0
}
