package images

import (
	"debug/elf"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"os/exec"

	"golang.org/x/sys/unix"
)

// processorProbe is a 32-bit program that exits with 0.
type processorProbe struct {
	machine elf.Machine
	flags   uint32
	code    []byte
}

// processorProbes are by the architecture of the machine.
var processorProbes = map[string]processorProbe{
	"amd64": {machine: elf.EM_386, code: []byte{
		0x31, 0xdb, // xor ebx, ebx
		0xb8, 0x01, 0x00, 0x00, 0x00, // mov eax, 1
		0xcd, 0x80, // int 0x80
	}},
	"arm64": {machine: elf.EM_ARM, flags: 5 << 24 /* EABI 5 */, code: []byte{
		0x00, 0x00, 0xa0, 0xe3, // mov r0, #0
		0x01, 0x70, 0xa0, 0xe3, // mov r7, #1
		0x00, 0x00, 0x00, 0xef, // svc #0
	}},
}

// runs32Bit tries a program, since nothing else tells: the processor may lack the mode, and the kernel may be built or
// booted without it. If the program cannot even be tried, the answer is that of most machines.
func runs32Bit(arch string) bool {
	p, ok := processorProbes[arch]
	if !ok {
		return false
	}
	err := p.run()
	return !errors.Is(err, unix.ENOEXEC) && !errors.As(err, new(*exec.ExitError))
}

// run executes the program from memory. An emulator from binfmt_misc finds it closed, and so does not count.
func (p processorProbe) run() error {
	fd, err := unix.MemfdCreate("probe", unix.MFD_CLOEXEC|unix.MFD_EXEC)
	if errors.Is(err, unix.EINVAL) { // before Linux 6.3
		fd, err = unix.MemfdCreate("probe", unix.MFD_CLOEXEC)
	}
	if err != nil {
		return err
	}
	file := os.NewFile(uintptr(fd), "probe")
	defer func() { _ = file.Close() }()
	if err := p.writeTo(file); err != nil {
		return err
	}
	return exec.Command(fmt.Sprintf("/proc/self/fd/%d", fd)).Run()
}

func (p processorProbe) writeTo(file *os.File) error {
	const base, headerSize, segmentSize = 0x400000, 52, 32
	size := uint32(headerSize + segmentSize + len(p.code))
	headers := struct {
		elf.Header32
		elf.Prog32
	}{
		elf.Header32{
			Ident: [elf.EI_NIDENT]byte{0x7f, 'E', 'L', 'F', byte(elf.ELFCLASS32), byte(elf.ELFDATA2LSB), byte(elf.EV_CURRENT)},
			Type:  uint16(elf.ET_EXEC), Machine: uint16(p.machine), Version: uint32(elf.EV_CURRENT), Flags: p.flags,
			Entry: base + headerSize + segmentSize, Phoff: headerSize, Ehsize: headerSize, Phentsize: segmentSize, Phnum: 1,
		},
		elf.Prog32{Type: uint32(elf.PT_LOAD), Flags: uint32(elf.PF_R | elf.PF_X), Vaddr: base, Filesz: size, Memsz: size, Align: 64 << 10},
	}
	if err := binary.Write(file, binary.LittleEndian, headers); err != nil {
		return err
	}
	_, err := file.Write(p.code)
	return err
}
