package state

import "syscall"

// tmpfsMagic is TMPFS_MAGIC of statfs(2).
const tmpfsMagic = 0x01021994

// onTmpfs reports whether the files of a folder are known to take memory instead of disk space.
func onTmpfs(dir string) bool {
	var info syscall.Statfs_t
	return syscall.Statfs(dir, &info) == nil && info.Type == tmpfsMagic
}
