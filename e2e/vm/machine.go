// Package vm tests warren on virtual machines, with a kernel, systemd and disk of their own, whose power can be cut.
package vm

import (
	"bufio"
	"cmp"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"syscall"
	"time"
)

// Config describes a machine.
type Config struct {
	Name string
	Arch string // amd64 or arm64, as prepared by hack/vm/image
	Dir  string // for sockets and the console's log
	// Image is "busybox" for that of hack/vm/busybox. The default is Debian.
	Image string
	// Payload is a tar archive that appears as /dev/vdb.
	Payload string
	// Files are more files of that archive, by their names in it.
	Files map[string]string
	// Kernel is appended to the kernel's command line.
	Kernel string
	// Wire is a unix socket that connects eth1 of two machines; the first one creates it.
	Wire  string
	First bool
	// Clock is the offset of the machine's clock. It may change while the machine is off.
	Clock time.Duration
	// Processors is the number of emulated processors. The default is one, since several spin while they wait for each other.
	Processors int
	// Card limits the disk to 40 MB and 1,000 requests a second.
	Card bool
	// Forward connects an address of this machine to a port of that one, like 127.0.0.1:8000-:80.
	Forward string
	// SecondDisk is a file that appears as /dev/vdc.
	SecondDisk string
	// TPM is the socket of a swtpm. It may change while the machine is off.
	TPM string
}

// Machine is a virtual machine. It is off until Boot.
type Machine struct {
	Config
	disk     *Disk
	qemu     *exec.Cmd
	ended    chan struct{}
	shell    net.Conn
	answers  *bufio.Reader
	commands int
}

const images = "../../.build/vm"

func (c Config) imageDir() string { return filepath.Join(images, cmp.Or(c.Image, c.Arch)) }

// New makes a machine with a new disk.
func New(c Config) (*Machine, error) {
	disk, err := OpenDisk(filepath.Join(c.imageDir(), "root.img"), c.Dir)
	if err != nil {
		return nil, fmt.Errorf("%w (try: hack/vm/image %s)", err, c.Arch)
	}
	return &Machine{Config: c, disk: disk}, nil
}

func (m *Machine) path(name string) string { return filepath.Join(m.Dir, m.Name+"."+name) }

// Boot switches the machine on. Run waits until it responds.
func (m *Machine) Boot() error {
	disk, err := listen(m.path("disk"))
	if err != nil {
		return err
	}
	served := make(chan struct{})
	go func() {
		defer close(served)
		if c, err := disk.Accept(); err == nil {
			if err := m.disk.serve(c); err != nil {
				fmt.Fprintf(os.Stderr, "disk of %s: %v\n", m.Name, err)
			}
		}
		disk.Close()
	}()
	shell, err := listen(m.path("shell"))
	if err != nil {
		return err
	}
	defer shell.Close()
	qemu, ended, started := exec.Command(m.program(), m.arguments()...), make(chan struct{}), make(chan error)
	qemu.Stderr = os.Stderr
	qemu.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	go func() {
		runtime.LockOSThread() // the signal is sent when the thread that started the program ends
		err := qemu.Start()
		started <- err
		if err == nil {
			_ = qemu.Wait()
		}
		disk.Close()
		<-served // its last writes are still on their way to the disk
		close(ended)
	}()
	if err := <-started; err != nil {
		return err
	}
	_ = shell.SetDeadline(time.Now().Add(time.Minute))
	c, err := shell.Accept()
	if err != nil {
		_ = qemu.Process.Kill()
		<-ended
		return fmt.Errorf("boot %s: %w", m.Name, err)
	}
	m.qemu, m.ended, m.shell, m.answers = qemu, ended, c, bufio.NewReader(c)
	return nil
}

func listen(path string) (*net.UnixListener, error) {
	_ = os.Remove(path)
	return net.ListenUnix("unix", &net.UnixAddr{Name: path, Net: "unix"})
}

func (m *Machine) program() string {
	if m.Arch == "arm64" {
		return "qemu-system-aarch64"
	}
	return "qemu-system-x86_64"
}

// board returns the arguments for a machine without devices, and the name of its console.
func (m *Machine) board(withKVM bool) (args []string, console string) {
	kind, model, console := "q35", "Nehalem", "ttyS0" // a newer processor is slower to emulate
	if m.Arch == "arm64" {
		kind, model, console = "virt", "cortex-a72", "ttyAMA0"
	}
	args = []string{"-machine", kind, "-m", "1024", "-display", "none", "-no-user-config", "-nodefaults", "-no-reboot"}
	if withKVM {
		return append(args, "-accel", "kvm", "-cpu", "max", "-smp", "2"), console
	}
	return append(args, "-accel", "tcg", "-cpu", model, "-smp", strconv.Itoa(max(1, m.Processors))), console
}

func (m *Machine) arguments() []string {
	withKVM, kernel := m.Arch == runtime.GOARCH && kvmWorks(), m.Kernel
	if !withKVM {
		kernel += " mitigations=off" // they are for the speculation of real processors, and very slow to emulate
		kernel += " highres=off"     // Go's runtime sleeps for 20 µs at a time, and waking it takes much longer than that
		kernel += " norandmaps"      // QEMU translates a library again for each address, and is slow to drop those copies
		if m.Processors > 1 {
			kernel += " tsc=reliable" // or the kernel reads a much slower clock
		}
	}
	board, console := m.board(withKVM)
	boot := m.imageDir()
	disk, outside := "if=none,id=disk,format=raw,cache=writeback,file=nbd:unix:"+m.path("disk"), "user,id=outside,restrict=on"
	if m.Card {
		disk += ",throttling.bps-total=40000000,throttling.iops-total=1000"
	}
	if m.Forward != "" {
		outside += ",hostfwd=tcp:" + m.Forward
	}
	args := append(board,
		"-rtc", "base="+time.Now().UTC().Add(m.Clock).Format("2006-01-02T15:04:05"),
		"-kernel", filepath.Join(boot, "vmlinuz"), "-initrd", filepath.Join(boot, "initrd"),
		"-append", "root=/dev/vda rw quiet net.ifnames=0 console="+console+" "+kernel,
		"-chardev", "file,id=console,append=on,path="+m.path("console"), "-serial", "chardev:console",
		"-drive", disk, "-device", "virtio-blk-pci,drive=disk",
		"-drive", "if=none,id=payload,format=raw,readonly=on,file="+m.Payload, "-device", "virtio-blk-pci,drive=payload",
		"-chardev", "socket,id=shell,path="+m.path("shell"), "-device", "virtio-serial-pci", "-device", "virtserialport,chardev=shell,name=shell",
		"-netdev", outside, "-device", "virtio-net-pci,netdev=outside")
	if m.SecondDisk != "" {
		args = append(args, "-drive", "if=none,id=second,format=raw,file="+m.SecondDisk, "-device", "virtio-blk-pci,drive=second")
	}
	if m.TPM != "" {
		args = append(args, "-chardev", "socket,id=swtpm,path="+m.TPM,
			"-tpmdev", "emulator,id=tpm,chardev=swtpm", "-device", "tpm-crb,tpmdev=tpm")
	}
	if m.Wire != "" {
		server, mac := "off", "52:54:00:00:00:02"
		if m.First {
			server, mac = "on", "52:54:00:00:00:01"
		}
		args = append(args, "-netdev", "stream,id=wire,addr.type=unix,addr.path="+m.Wire+",server="+server, "-device", "virtio-net-pci,netdev=wire,mac="+mac)
	}
	return args
}

// Run runs a shell script on the machine as root and returns its output, as $() does. It waits for a machine that boots.
func (m *Machine) Run(ctx context.Context, script string) (string, error) {
	var out strings.Builder
	err := m.Stream(ctx, script, func(line string) bool {
		out.WriteString(line + "\n")
		return true
	})
	return strings.TrimRight(out.String(), "\n"), err
}

// Stream calls each for every line that a script prints, until the script ends or each returns false. After the latter only CutPower works.
func (m *Machine) Stream(ctx context.Context, script string, each func(line string) bool) error {
	m.commands++
	mark := "@" + m.Name + strconv.Itoa(m.commands) + " "
	line := fmt.Sprintf("echo; echo '%sbegins'; sh -c \"$(echo %s | base64 -d)\" </dev/null 2>&1; code=$?; echo; echo '%s'$code\n",
		mark, base64.StdEncoding.EncodeToString([]byte(script)), mark)
	_ = m.shell.SetReadDeadline(time.Time{}) // an earlier script may have timed out; if it is closed, the write fails
	defer context.AfterFunc(ctx, func() { _ = m.shell.SetReadDeadline(time.Now()) })()
	if _, err := io.WriteString(m.shell, line); err != nil {
		return fmt.Errorf("%s: %w", m.Name, err)
	}
	for begun := false; ; {
		line, err := m.answers.ReadString('\n')
		if err != nil {
			return fmt.Errorf("%s: no answer to %q: %w", m.Name, script, errors.Join(err, ctx.Err()))
		}
		said, marked := strings.CutPrefix(strings.TrimSuffix(line, "\n"), mark)
		switch {
		case marked && !begun:
			begun = true
		case marked && said != "0":
			return fmt.Errorf("%s: exit code %s of %q", m.Name, said, script)
		case marked || begun && !each(strings.TrimSuffix(line, "\n")):
			return nil
		}
	}
}

// CutPower switches the machine off at once. Unflushed data is lost or not, as r decides.
func (m *Machine) CutPower(r *rand.Rand) error {
	if m.qemu == nil {
		return nil
	}
	_ = m.qemu.Process.Kill()
	<-m.ended
	return errors.Join(m.shell.Close(), m.disk.CutPower(r))
}

// DieAtFlush kills the machine at the nth flush of its disk from now on, which is not carried out. That is when a
// missing sync shows. It ends Stream, after which only CutPower works.
func (m *Machine) DieAtFlush(n int) {
	qemu := m.qemu.Process
	m.disk.failAtFlush(n, func() { _ = qemu.Kill() })
}

// WaitOff waits until the machine has shut down or wants to restart.
func (m *Machine) WaitOff(ctx context.Context) error {
	select {
	case <-m.ended:
		return errors.Join(m.shell.Close(), m.disk.Flush())
	case <-ctx.Done():
		return fmt.Errorf("%s does not shut down: %w", m.Name, ctx.Err())
	}
}

// Console returns the output on the machine's console.
func (m *Machine) Console() string {
	text, _ := os.ReadFile(m.path("console"))
	return string(text)
}

// Close removes the machine.
func (m *Machine) Close() error {
	return errors.Join(m.CutPower(rand.New(rand.NewPCG(1, 1))), m.disk.Close())
}
