package target

import "warren.io/warren/runtime/host/machine/datadisk"

func checkDisk(dir string) error { return datadisk.CheckBackupDisk(dir) }

func markDisk(dir string) { datadisk.MarkBackupDisk(dir) }
