package client

import "warren.io/warren/apis/rpc"

// BackupObjects returns the calls by which nodes store backups on each other.
func (h Host) BackupObjects() rpc.BackupObjectsClient {
	return rpc.NewBackupObjectsClient(h.conn.transport)
}
