//go:build linux

package main

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// statusFacts names lines of /proc/self/status.
var statusFacts = map[string]string{
	"Uid": "user", "Gid": "group", "Groups": "groups", "Umask": "umask", "NoNewPrivs": "no-new-privileges",
	"Seccomp": "seccomp", "CapEff": "capabilities", "CapBnd": "capability bounds", "CapAmb": "ambient capabilities",
	"Cpus_allowed_list": "processors",
}

func (f facts) process() {
	f.set("arguments", os.Args, nil)
	dir, err := os.Getwd()
	f.set("working directory", dir, err)
	f.set("first process", os.Getpid() == 1, nil)
	f["time zone"] = time.Now().Format("MST -0700")
	f["hostname"] = read("/proc/sys/kernel/hostname")
	f["domainname"] = read("/proc/sys/kernel/domainname")
	f.set("hostname in /etc", read("/etc/hostname") == f["hostname"], nil)
	for _, variable := range os.Environ() {
		name, value, _ := strings.Cut(variable, "=")
		if strings.HasPrefix(name, "WARREN_") {
			value = "set"
		} else if name == "HOSTNAME" && value == f["hostname"] {
			value = "the hostname"
		}
		f["$"+name] = "=" + value
	}
	for line := range strings.Lines(read("/proc/self/status")) {
		if key, value, _ := strings.Cut(line, ":"); statusFacts[key] != "" {
			f.set(statusFacts[key], value, nil)
		}
	}
	for _, kind := range []string{"ipc", "pid", "net", "uts", "cgroup", "user"} {
		id, err := os.Readlink("/proc/self/ns/" + kind)
		f.set("namespace "+kind, id, err)
	}
	_, err = unix.IoctlGetTermios(1, unix.TCGETS)
	f.set("terminal", err == nil, nil)
	ended, err := unix.Poll([]unix.PollFd{{Events: unix.POLLIN}}, 0)
	f.set("open input", ended == 0, err)
	for _, name := range []string{"net.core.somaxconn", "net.ipv4.ip_unprivileged_port_start", "kernel.msgmax",
		"net.ipv4.ping_group_range"} {
		f.set("sysctl "+name, read("/proc/sys/"+strings.ReplaceAll(name, ".", "/")), nil)
	}
}

// cgroupFacts names the files of both versions of cgroups.
var cgroupFacts = map[string][]string{
	"memory limit":       {"memory.max", "memory/memory.limit_in_bytes"},
	"memory reservation": {"memory.low", "memory/memory.soft_limit_in_bytes"},
	"swap limit":         {"memory.swap.max", "memory/memory.memsw.limit_in_bytes"},
	"swappiness":         {"memory/memory.swappiness"},
	"OOM killer":         {"memory/memory.oom_control"},
	"CPU quota":          {"cpu.max", "cpu/cpu.cfs_quota_us"},
	"CPU period":         {"cpu.max", "cpu/cpu.cfs_period_us"},
	"CPU weight":         {"cpu.weight", "cpu/cpu.shares"},
	"process limit":      {"pids.max", "pids/pids.max"},
}

func (f facts) limits() {
	for name, paths := range cgroupFacts {
		paths = slices.Clone(paths)
		for i := range paths {
			paths[i] = filepath.Join("/sys/fs/cgroup", paths[i])
		}
		f[name], _, _ = strings.Cut(read(paths...), "\n")
	}
	// A node adjusts these as it measures the task, so only the values that the test's file asks for are told apart.
	if f["process limit"] != "max" && f["process limit"] != "77" {
		f["process limit"] = "adjusted"
	}
	f["OOM score"] = read("/proc/self/oom_score_adj")
	if f["OOM score"] != "0" && f["OOM score"] != "123" {
		f["OOM score"] = "adjusted"
	}
	for name, resource := range map[string]int{"core": unix.RLIMIT_CORE, "memlock": unix.RLIMIT_MEMLOCK,
		"nproc": unix.RLIMIT_NPROC, "stack": unix.RLIMIT_STACK, "rtprio": unix.RLIMIT_RTPRIO} {
		var limit unix.Rlimit
		err := unix.Getrlimit(resource, &limit)
		f.set("ulimit "+name, limit, err)
	}
	// Go has raised the soft limit. Docker passes on its own hard limit, which is at most this under systemd.
	var limit unix.Rlimit
	err := unix.Getrlimit(unix.RLIMIT_NOFILE, &limit)
	f.set("ulimit nofile", min(limit.Max, 524288), err)
}
