package nft

import (
	"encoding/binary"
	"errors"
	"slices"

	"github.com/cilium/ebpf"
	"github.com/cilium/ebpf/asm"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"warren.io/warren/runtime/host/machine/proc"
	"warren.io/warren/runtime/host/network/netif"
)

const programName = "warren_reentry"

func isProgram(f netlink.Filter) bool { return f.Attrs().Priority == programPriority }

func addProgram() error {
	var program *ebpf.Program
	load := func() (err error) {
		program, err = ebpf.NewProgram(&ebpf.ProgramSpec{Name: programName, Type: ebpf.SchedCLS, Instructions: allowFragments()})
		return err
	}
	err := load()
	if errors.Is(err, unix.EPERM) { // this is how Linux 5.9 and 5.10 report RLIMIT_MEMLOCK
		err = proc.WithoutMemlockLimit(load)
	}
	if err != nil {
		return err
	}
	defer program.Close() // the filter keeps it
	return netlink.FilterAdd(&netlink.BpfFilter{Fd: program.FD(), Name: programName, DirectAction: true, FilterAttrs: netlink.FilterAttrs{
		LinkIndex: netif.LoopbackIndex, Parent: netlink.HANDLE_MIN_EGRESS, Priority: programPriority, Protocol: unix.ETH_P_IP,
	}})
}

// allowFragments returns a program that clears the flag "don't fragment", which the kernel sets in each copy. A datagram that
// is too large for the tunnels would be lost otherwise. The program lets all other packets skip the filters of the links.
func allowFragments() asm.Instructions {
	const priority = 32                     // offset in struct __sk_buff
	const flags, checksum = 14 + 6, 14 + 10 // offsets in a frame
	const before, after = -4, -8            // on the stack
	const send, nextFilter = 0, -1          // TC_ACT_OK and TC_ACT_UNSPEC
	dontFragment := int32(binary.NativeEndian.Uint16([]byte{0x40, 0}))
	access := func(helper asm.BuiltinFunc, onStack int32) asm.Instructions {
		return asm.Instructions{
			asm.Mov.Reg(asm.R1, asm.R6), asm.Mov.Imm(asm.R2, flags), asm.Mov.Reg(asm.R3, asm.RFP), asm.Add.Imm(asm.R3, onStack),
			asm.Mov.Imm(asm.R4, 2), asm.Mov.Imm(asm.R5, 0), helper.Call(), asm.JNE.Imm(asm.R0, 0, "next"),
		}
	}
	return slices.Concat(asm.Instructions{
		asm.Mov.Reg(asm.R6, asm.R1),
		asm.LoadMem(asm.R2, asm.R6, priority, asm.Word),
		asm.JEq.Imm(asm.R2, int32(AdmittedAtOne), "copy"),
		asm.JEq.Imm(asm.R2, int32(AdmittedAtAny), "copy"),
		asm.Mov.Imm(asm.R0, send),
		asm.Return(),
		asm.StoreImm(asm.RFP, before, 0, asm.Word).WithSymbol("copy"),
	}, access(asm.FnSkbLoadBytes, before), asm.Instructions{
		asm.LoadMem(asm.R7, asm.RFP, before, asm.Half),
		asm.Mov.Reg(asm.R8, asm.R7),
		asm.And.Imm(asm.R8, ^dontFragment),
		asm.StoreMem(asm.RFP, after, asm.R8, asm.Half),
	}, access(asm.FnSkbStoreBytes, after), asm.Instructions{
		asm.Mov.Reg(asm.R1, asm.R6), asm.Mov.Imm(asm.R2, checksum), asm.Mov.Reg(asm.R3, asm.R7), asm.Mov.Reg(asm.R4, asm.R8),
		asm.Mov.Imm(asm.R5, 2), asm.FnL3CsumReplace.Call(),
		asm.Mov.Imm(asm.R0, nextFilter).WithSymbol("next"),
		asm.Return(),
	})
}
