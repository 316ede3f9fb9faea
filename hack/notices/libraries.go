package main

import (
	_ "embed"
	"fmt"
	"os"
	"os/exec"
	"runtime"
)

//go:embed LGPL-2.1.txt
var lgpl string

// libraries returns the C libraries that runc is linked with, as this machine has them for an architecture.
func libraries(arch string) []*component {
	libc := "libc6-dev"
	if arch != runtime.GOARCH {
		libc += "-" + arch + "-cross"
	}
	return []*component{
		library("glibc", "https://sourceware.org/glibc/", libc, "", "glibc-devel"),
		library("libseccomp", "https://github.com/seccomp/libseccomp", "libseccomp-dev", ":"+arch, "libseccomp-devel"),
	}
}

// library describes a library by the package that it is from, since the source that has to be offered includes the distribution's patches.
func library(name, upstream, deb, debArch, rpm string) *component {
	c := &component{name: name, version: "of the machine that built runc", source: upstream, programs: []string{"runc"},
		files: map[string]string{"LGPL-2.1": lgpl}}
	if out, err := exec.Command("dpkg-query", "-W", "-f=${source:Package}=${source:Version}", deb+debArch).Output(); err == nil {
		c.version = fmt.Sprintf("of the source package %s", out)
		c.source = fmt.Sprintf("apt-get source %s (Debian keeps all versions at https://snapshot.debian.org/); upstream: %s", out, upstream)
	} else if out, err := exec.Command("rpm", "-q", "--queryformat=%{SOURCERPM} ", rpm).Output(); err == nil {
		c.source = fmt.Sprintf("%sof the distribution; upstream: %s", out, upstream)
	}
	c.source += "\nIt is linked statically. To link runc with a changed version, install that and run hack/build-assets in Warren's source."
	if text, err := os.ReadFile("/usr/share/doc/" + deb + "/copyright"); err == nil {
		c.files["copyright"] = string(text)
	}
	return c
}
