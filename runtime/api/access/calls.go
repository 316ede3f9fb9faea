package access

import (
	"path"

	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	reflectv1 "google.golang.org/grpc/reflection/grpc_reflection_v1"
	reflectv1alpha "google.golang.org/grpc/reflection/grpc_reflection_v1alpha"

	"warren.io/warren/apis/rpc"
	v1 "warren.io/warren/apis/v1"
)

// grant is who may make a call, beside managers, which may make all.
type grant struct {
	role v1.Role // the least role of a person; "": no person may
	also callers
}

type callers int

const (
	anyone      callers = 1 << iota // without a certificate
	user                            // all who have logged in
	serviceTask                     // of a service that the cluster grants access
	scraper                         // a credential with the role metrics
	worker
	newManager // a node that is to be a manager, but does not keep the store yet, or no longer
	// Of nodes whose certificate is no longer good for the rest:
	expiredNode
	removedNode   // so that it learns that nothing is its own, and stops it. Otherwise it would take itself for cut off, and run its tasks for ever.
	duplicateNode // a copy of another machine
	oldNode       // of a release that is too old
)

// calls are all calls of the API. A call that is missing is denied to everybody, and a test fails for it.
var calls = map[string]grant{
	// How to get a certificate.
	rpc.Membership_Join_FullMethodName:  {"", anyone},
	rpc.Membership_Login_FullMethodName: {"", anyone},
	rpc.Membership_Renew_FullMethodName: {"", user | worker | expiredNode},

	rpc.SignOn_IdentityProvider_FullMethodName: {"", anyone},
	rpc.SignOn_BrowserLogin_FullMethodName:     {"", anyone},
	rpc.SignOn_Session_FullMethodName:          {"", user},
	rpc.SignOn_Logout_FullMethodName:           {"", user},

	// The store. What people and workers see and write there is up to kinds.go and worker.go.
	rpc.Warren_Get_FullMethodName:     {v1.RoleViewer, serviceTask | worker},
	rpc.Warren_List_FullMethodName:    {v1.RoleViewer, serviceTask | worker | removedNode | duplicateNode},
	rpc.Warren_Watch_FullMethodName:   {v1.RoleViewer, serviceTask | worker | removedNode | duplicateNode},
	rpc.Warren_Commit_FullMethodName:  {v1.RoleViewer, serviceTask | worker},
	rpc.Warren_Preview_FullMethodName: {v1.RoleOperator, serviceTask},

	// To see how things are.
	rpc.Warren_Logs_FullMethodName:                                      {v1.RoleViewer, 0},
	rpc.TaskLogs_ListLogs_FullMethodName:                                {v1.RoleViewer, 0},
	rpc.TaskLogs_LastLines_FullMethodName:                               {v1.RoleViewer, 0},
	rpc.Warren_ListImages_FullMethodName:                                {v1.RoleViewer, 0},
	rpc.Warren_WatchPulls_FullMethodName:                                {v1.RoleViewer, 0},
	rpc.Warren_Usage_FullMethodName:                                     {v1.RoleViewer, 0},
	rpc.UsageHistory_History_FullMethodName:                             {v1.RoleViewer, 0},
	rpc.Fences_Refusals_FullMethodName:                                  {v1.RoleViewer, 0},
	rpc.Docker_Connect_FullMethodName:                                   {v1.RoleViewer, worker}, // a worker: for its own tasks
	rpc.Warren_Info_FullMethodName:                                      {v1.RoleViewer, 0},
	rpc.Warren_Graph_FullMethodName:                                     {v1.RoleViewer, 0},
	rpc.Warren_Why_FullMethodName:                                       {v1.RoleViewer, 0},
	rpc.Membership_Whoami_FullMethodName:                                {v1.RoleViewer, serviceTask | scraper | worker | expiredNode},
	rpc.Membership_Managers_FullMethodName:                              {v1.RoleViewer, newManager | expiredNode},
	rpc.Volumes_ListSnapshots_FullMethodName:                            {v1.RoleViewer, 0},
	healthpb.Health_Check_FullMethodName:                                {v1.RoleViewer, 0},
	healthpb.Health_Watch_FullMethodName:                                {v1.RoleViewer, 0},
	healthpb.Health_List_FullMethodName:                                 {v1.RoleViewer, 0},
	reflectv1.ServerReflection_ServerReflectionInfo_FullMethodName:      {v1.RoleViewer, 0},
	reflectv1alpha.ServerReflection_ServerReflectionInfo_FullMethodName: {v1.RoleViewer, 0},

	// To work with services and machines.
	rpc.Warren_Exec_FullMethodName:              {v1.RoleOperator, 0},
	rpc.Warren_Forward_FullMethodName:           {v1.RoleOperator, 0},
	rpc.Warren_ReadFiles_FullMethodName:         {v1.RoleOperator, 0},
	rpc.Warren_WriteFiles_FullMethodName:        {v1.RoleOperator, 0},
	rpc.Warren_ImportImage_FullMethodName:       {v1.RoleOperator, 0},
	rpc.Blobs_Upload_FullMethodName:             {v1.RoleOperator, 0},
	rpc.Deltas_FindBlobs_FullMethodName:         {v1.RoleOperator, 0},
	rpc.Deltas_ApplyDelta_FullMethodName:        {v1.RoleOperator, 0},
	rpc.Layers_Find_FullMethodName:              {v1.RoleOperator, 0},
	rpc.Layers_Hold_FullMethodName:              {v1.RoleOperator, 0},
	rpc.Warren_RemoveImage_FullMethodName:       {v1.RoleOperator, 0},
	rpc.Warren_PinImage_FullMethodName:          {v1.RoleOperator, 0},
	rpc.Warren_TagImage_FullMethodName:          {v1.RoleOperator, 0},
	rpc.Warren_PullImage_FullMethodName:         {v1.RoleOperator, 0},
	rpc.Tags_ResolveImage_FullMethodName:        {v1.RoleOperator, 0},
	rpc.Volumes_Snapshot_FullMethodName:         {v1.RoleOperator, 0},
	rpc.Volumes_RestoreSnapshot_FullMethodName:  {v1.RoleOperator, 0},
	rpc.Volumes_RemoveSnapshot_FullMethodName:   {v1.RoleOperator, 0},
	rpc.VolumeData_HasData_FullMethodName:       {v1.RoleOperator, 0},
	rpc.VolumeData_RemoveKept_FullMethodName:    {v1.RoleOperator, 0},
	rpc.VolumeData_CompareUpload_FullMethodName: {v1.RoleOperator, 0},
	rpc.VolumeBackups_Save_FullMethodName:       {v1.RoleOperator, 0},
	rpc.VolumeBackups_Put_FullMethodName:        {v1.RoleOperator, worker}, // a worker: files only, and of its own volumes
	rpc.VolumeBackups_Read_FullMethodName:       {v1.RoleOperator, 0},
	rpc.VolumeRestores_Room_FullMethodName:      {v1.RoleOperator, 0},
	rpc.VolumeRestores_List_FullMethodName:      {v1.RoleOperator, 0},
	rpc.VolumeRestores_Stage_FullMethodName:     {v1.RoleOperator, 0},
	rpc.Bundles_Apply_FullMethodName:            {v1.RoleOperator, 0}, // whoever signed a bundle answers for what is in it
	rpc.Bundles_Export_FullMethodName:           {v1.RoleOperator, 0},

	// What opens the cluster to others, or ends it.
	rpc.Warren_Stop_FullMethodName:            {v1.RoleAdmin, 0},
	rpc.Warren_Backup_FullMethodName:          {v1.RoleAdmin, 0},
	rpc.Membership_CreateToken_FullMethodName: {v1.RoleAdmin, 0},
	rpc.Membership_Yield_FullMethodName:       {v1.RoleAdmin, 0},
	rpc.Takeover_TakeOver_FullMethodName:      {v1.RoleAdmin, 0},
	rpc.Membership_Unlock_FullMethodName:      {v1.RoleAdmin, 0},
	rpc.Membership_Lock_FullMethodName:        {v1.RoleAdmin, 0},
	rpc.Moves_Fetch_FullMethodName:            {v1.RoleAdmin, worker}, // a worker: volumes that move to it
	rpc.Moves_Bring_FullMethodName:            {v1.RoleAdmin, 0},
	rpc.Debug_Reports_FullMethodName:          {v1.RoleAdmin, 0},
	rpc.Audit_Read_FullMethodName:             {v1.RoleAdmin, 0},

	// In place of a login on a machine. A manager passes them on for administrators, and for no node.
	rpc.NodeOperations_Process_FullMethodName: {v1.RoleAdmin, 0},
	rpc.NodeOperations_Log_FullMethodName:     {v1.RoleAdmin, 0},
	rpc.NodeOperations_Check_FullMethodName:   {v1.RoleAdmin, 0},
	rpc.NodeOperations_Restart_FullMethodName: {v1.RoleAdmin, 0},
	rpc.NodeOperations_Reboot_FullMethodName:  {v1.RoleAdmin, 0},
	rpc.Retirement_Retire_FullMethodName:      {v1.RoleAdmin, 0},

	// Backups that are stored on nodes. A worker reaches only those of its own volumes.
	rpc.BackupObjects_Put_FullMethodName:    {v1.RoleAdmin, worker},
	rpc.BackupObjects_Get_FullMethodName:    {v1.RoleAdmin, worker},
	rpc.BackupObjects_List_FullMethodName:   {v1.RoleAdmin, worker},
	rpc.BackupObjects_Delete_FullMethodName: {v1.RoleAdmin, worker},

	// Between nodes.
	rpc.Images_Locate_FullMethodName:         {"", worker},           // images of its tasks
	rpc.ImageRelay_Connect_FullMethodName:    {v1.RoleAdmin, worker}, // the other end wants a node's certificate and a permit
	rpc.Tags_ResolveElsewhere_FullMethodName: {"", worker},           // images of its tasks
	rpc.Metrics_Scrape_FullMethodName:        {v1.RoleAdmin, 0},      // it names a port and a path; viewers use HTTP
	rpc.TaskAPI_Connect_FullMethodName:       {"", worker},           // for its own tasks
	rpc.Membership_Heartbeat_FullMethodName:  {"", worker},
	rpc.Membership_Reach_FullMethodName:      {"", worker | duplicateNode | oldNode}, // to see whether they still are
	rpc.Membership_Place_FullMethodName:      {"", newManager | expiredNode},
	rpc.Membership_Relay_FullMethodName:      {"", 0},
}

// NeedsCertificate reports whether a call can be made only with a certificate.
func NeedsCertificate(method string) bool { return calls[method].also&anyone == 0 }

// describeCall names a call in a refusal. A verb for a node makes several calls, whose names tell its user nothing.
func describeCall(method string) string {
	if path.Dir(method) == path.Dir(rpc.NodeOperations_Process_FullMethodName) {
		return "to restart, reboot or check a node, or to read its log,"
	}
	return path.Base(method)
}
