package machine

import "golang.org/x/sys/unix"

func fsType(st *unix.Statfs_t) string { return fsTypes[uint32(st.Type)] }

// fsTypes maps magic numbers to the names of common file systems.
var fsTypes = map[uint32]string{
	unix.EXT4_SUPER_MAGIC: "ext4", unix.XFS_SUPER_MAGIC: "xfs", unix.BTRFS_SUPER_MAGIC: "btrfs", unix.TMPFS_MAGIC: "tmpfs",
	unix.OVERLAYFS_SUPER_MAGIC: "overlayfs", unix.NFS_SUPER_MAGIC: "nfs", unix.SQUASHFS_MAGIC: "squashfs", unix.F2FS_SUPER_MAGIC: "f2fs",
}
