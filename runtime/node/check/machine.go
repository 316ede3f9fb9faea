package check

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/machine/cgroups"
	"warren.io/warren/runtime/host/machine/diskhealth"
	"warren.io/warren/runtime/host/network/loadbalancer"
	"warren.io/warren/runtime/host/network/netif"
)

const otherKernel = "install the kernel modules of your distribution, and reboot if the kernel was upgraded since the machine started"

// kernel tries each feature, in a namespace that nobody else sees. The kernel may load modules for that.
func (e *examination) kernel() []Finding {
	out := taskKernel()
	_ = netif.InScratchNamespace(func() { // taskKernel has reported a failure
		if err := loadbalancer.CheckKernel(); err != nil {
			out = append(out, failed("%v", err).try(otherKernel))
		} else if err := tryBridgeRules(); err != nil {
			out = append(out, warning("named networks and Compose projects need NF_TABLES_BRIDGE: %v", err).try(otherKernel))
		}
		if addLink(&netlink.Wireguard{}, "wg") != nil && !opens("/dev/net/tun") {
			out = append(out, warning("tunnels to other nodes need the module wireguard or tun").try(otherKernel).failedIf(e.inCluster()))
		}
	})
	return or(out, ok("Linux %s has everything that a node needs", host.LocalMachine{}.Facts().Kernel))
}

// taskKernel returns what the kernel lacks, or denies this process, of the features without which tasks do not start.
func taskKernel() (out []Finding) {
	need := func(what string, stops affected, err error, remedy string) {
		if err == nil {
			return
		}
		if !isLasting(err) {
			stops = noTasks
		}
		out = append(out, failed("tasks need %s: %v", what, err).try("%s", remedy).stopping(stops))
	}
	const privileged = "run warren on the machine itself, or in a privileged container"
	err := netif.InScratchNamespace(func() {
		err := addLink(&netlink.Bridge{}, "bridge")
		if errors.Is(err, unix.EPERM) {
			need("the capability NET_ADMIN", allTasks, err, privileged)
			return
		}
		need("the module bridge", allTasks, err, otherKernel)
		need("the module veth", isolatedTasks, addLink(&netlink.Veth{PeerName: "peer"}, "veth"), otherKernel)
		need("nftables with NAT", allTasks, tryMasquerade(), otherKernel)
	})
	if lacksSysAdmin() {
		need("network namespaces", allTasks, err, privileged)
	} else {
		need("network namespaces", isolatedTasks, err, privileged)
	}
	if fd, err := unix.Fsopen("overlay", unix.FSOPEN_CLOEXEC); err == nil {
		_ = unix.Close(fd)
	} else if errors.Is(err, unix.ENODEV) {
		out = append(out, failed("images need the module overlay").try(otherKernel).stopping(allTasks))
	}
	return out
}

// lacksSysAdmin reports whether this process is known to lack the capability that every container needs.
func lacksSysAdmin() bool {
	var sets [2]unix.CapUserData
	err := unix.Capget(&unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}, &sets[0])
	return err == nil && sets[0].Effective&(1<<unix.CAP_SYS_ADMIN) == 0
}

// isLasting tells a kernel that lacks or denies a feature from one that is short of memory or descriptors.
func isLasting(err error) bool {
	lasting := []error{unix.EPERM, unix.EACCES, unix.EINVAL, unix.ENOENT, unix.ENOSYS, unix.EOPNOTSUPP, unix.EPROTONOSUPPORT}
	return slices.ContainsFunc(lasting, func(e error) bool { return errors.Is(err, e) })
}

func addLink(l netlink.Link, name string) error {
	l.Attrs().Name = name
	return netlink.LinkAdd(l)
}

func tryMasquerade() error {
	c, err := nftables.New()
	if err != nil {
		return err
	}
	table := c.AddTable(&nftables.Table{Family: nftables.TableFamilyIPv4, Name: "try"})
	chain := c.AddChain(&nftables.Chain{Name: "try", Table: table,
		Type: nftables.ChainTypeNAT, Hooknum: nftables.ChainHookPostrouting, Priority: nftables.ChainPriorityNATSource})
	c.AddRule(&nftables.Rule{Table: table, Chain: chain, Exprs: []expr.Any{&expr.Masq{}}})
	return c.Flush()
}

func tryBridgeRules() error {
	c, err := nftables.New()
	if err != nil {
		return err
	}
	c.AddChain(&nftables.Chain{Name: "try", Table: c.AddTable(&nftables.Table{Family: nftables.TableFamilyBridge, Name: "try"}),
		Type: nftables.ChainTypeFilter, Hooknum: nftables.ChainHookPrerouting, Priority: nftables.ChainPriorityFilter})
	return c.Flush()
}

func opens(path string) bool {
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	return err == nil && f.Close() == nil
}

// controlGroups examines the machine whose files are below root.
func controlGroups(root string) (out []Finding) {
	s := cgroups.Inspect(root)
	if !s.Unified && !s.Memory && !s.CPU && !s.PIDs {
		f := failed("no control groups are mounted at %s", cgroups.Mountpoint).try("mount -t cgroup2 none %s", cgroups.Mountpoint)
		if _, err := os.Stat(filepath.Join(root, cgroups.Mountpoint, "devices")); errors.Is(err, fs.ErrNotExist) { // all that runc insists on
			f = f.stopping(allTasks)
		}
		return []Finding{f}
	}
	if !s.Memory {
		out = append(out, warning("memory limits have no effect").try("%s", s.NoMemory()))
	} else if !s.Swap {
		out = append(out, warning("tasks at their memory limit may swap").try("add swapaccount=1 to the kernel's command line"))
	}
	for _, text := range s.Ignored(v1.Resources{Limits: v1.Limits{ResourceList: v1.ResourceList{CPU: 1, Pids: 1}}}) {
		out = append(out, warning("%s", text).try("use the kernel of your distribution, if tasks need this limit"))
	}
	return or(out, ok("memory, processor time and processes can be limited"))
}

// Less than minFree counts as a full disk. Less than littleFree takes few images.
const minFree, littleFree = 48 << 20, 1 << 30

// disk examines the file systems of the data directory, which need not exist yet.
func disk(dir string, hasContainers bool) []Finding {
	fault := diskhealth.Examine(context.Background(), dir)
	if fault.Reason != "" && fault.Reason != v1.DiskNoSpace { // for which judgeDisk has the figure
		return []Finding{failed("%s", fault.Message).try("%s", diskhealth.Remedy(fault))}
	}
	stat, err := statDataDir(dir)
	if err != nil {
		return []Finding{failed("%s: %v", dir, err).try(otherDisk)}
	}
	out := judgeDisk(dir, &stat, hasContainers)
	if fault := diskhealth.ExamineVolumes(context.Background(), dir); fault.Reason != "" {
		return append(out, failed("%s", fault.Message).try("%s", diskhealth.Remedy(fault)))
	}
	return append(out, volumeData(dir)...)
}

// statDataDir describes the file system of a data directory. Its limits do not count where the directory that they
// would harm is mounted from elsewhere.
func statDataDir(dir string) (stat unix.Statfs_t, err error) {
	err = unix.Statfs(dir, &stat)
	for at := dir; errors.Is(err, fs.ErrNotExist) && at != filepath.Dir(at); err = unix.Statfs(at, &stat) {
		at = filepath.Dir(at)
	}
	var other unix.Statfs_t
	if unix.Statfs(filepath.Join(dir, "bin"), &other) == nil && other.Flags&unix.ST_NOEXEC == 0 {
		stat.Flags &^= unix.ST_NOEXEC
	}
	if noLayers[uint32(stat.Type)] != "" && unix.Statfs(filepath.Join(dir, "containerd"), &other) == nil {
		stat.Type = other.Type
	}
	return stat, err
}

// noLayers are the file systems that overlayfs cannot write to.
var noLayers = map[uint32]string{unix.OVERLAYFS_SUPER_MAGIC: "overlayfs", unix.NFS_SUPER_MAGIC: "NFS", unix.SMB2_SUPER_MAGIC: "SMB",
	unix.CIFS_SUPER_MAGIC: "SMB", unix.MSDOS_SUPER_MAGIC: "FAT", unix.EXFAT_SUPER_MAGIC: "exFAT"}

const otherDisk = "set --data-dir to a directory on a local disk with ext4, XFS or Btrfs"

func judgeDisk(dir string, stat *unix.Statfs_t, hasContainers bool) (out []Finding) {
	switch kind := uint32(stat.Type); {
	case stat.Flags&unix.ST_RDONLY != 0:
		return []Finding{failed("%s is on a read-only file system", dir).try(otherDisk)}
	case stat.Flags&unix.ST_NOEXEC != 0 && hasContainers:
		out = append(out, failed("%s is mounted with noexec, and warren runs programs from there", dir).try("mount it without noexec, or "+otherDisk).stopping(allTasks))
	case noLayers[kind] != "" && hasContainers:
		out = append(out, failed("%s is on %s, which cannot hold the files of tasks", dir, noLayers[kind]).try(otherDisk).stopping(allTasks))
	case kind == unix.TMPFS_MAGIC || kind == unix.RAMFS_MAGIC:
		out = append(out, warning("%s is in memory: the node and its volumes are lost at a reboot", dir).try(otherDisk))
	}
	free := meta.Bytes(int64(stat.Bavail) * stat.Bsize)
	switch {
	case stat.Blocks > 0 && free < littleFree:
		out = append(out, warning("only %s are free at %s", v1.Size(free), dir).try("free up space, or set --data-dir to a larger disk").failedIf(free < minFree))
	case stat.Files > 0 && stat.Ffree == 0:
		out = append(out, failed("no inodes are free at %s", dir).try("delete small files there, or set --data-dir to another disk"))
	}
	return or(out, ok("%s are free at %s", v1.Size(free), dir))
}

// maxSkew is how far the clocks of two nodes may differ unnoticed.
const maxSkew = time.Minute

// clock examines the time, given how far the clocks of managers are ahead.
func clock(now, built time.Time, synchronized bool, ahead map[string]time.Duration) (out []Finding) {
	const remedy = "timedatectl set-ntp true; without a time server: date -s TIME && hwclock -w"
	if predates(now, built) {
		out = append(out, failed("it is %s here, earlier than the build date of this program", now.UTC().Format(time.RFC3339)).try(remedy))
	}
	for _, manager := range meta.SortedKeys(ahead) {
		if skew := ahead[manager]; skew.Abs() > maxSkew {
			relation := map[bool]string{true: "behind", false: "ahead of"}[skew > 0]
			out = append(out, warning("it is %s %s that of the manager %s", skew.Abs().Round(time.Second), relation, manager).try("where it is wrong: "+remedy))
		}
	}
	switch {
	case len(out) > 0:
		return out
	case len(ahead) > 0:
		return []Finding{ok("it agrees with the managers")}
	case !synchronized:
		return []Finding{warning("it is not synchronized with a time server; it is %s here", now.UTC().Format(time.RFC3339)).try(remedy)}
	}
	return []Finding{ok("it is synchronized with a time server")}
}

// predates allows for a time zone that is set wrong.
func predates(now, built time.Time) bool { return now.Before(built.Add(-24 * time.Hour)) }

func isSynchronized() bool {
	state, err := unix.Adjtimex(&unix.Timex{}) // without modes it only reads
	return err == nil && state != unix.TIME_ERROR
}
