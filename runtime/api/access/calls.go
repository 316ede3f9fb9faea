package access

import (
	"path"

	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	reflectv1 "google.golang.org/grpc/reflection/grpc_reflection_v1"
	reflectv1alpha "google.golang.org/grpc/reflection/grpc_reflection_v1alpha"

	"warren.io/warren/apis/rpc"
	v1 "warren.io/warren/apis/v1"
)

// call has the rules of a method of the API. Managers may make all calls.
type call struct {
	at   Destination
	role v1.Role // the least role of a person
	also callers
	// limit is what becomes of the call for a user who is limited to projects.
	limit
}

// Destination is the node that answers a call.
type Destination int

// A manager passes a call for another node on with its own rights, once it has authorized and confined it.
const (
	Here       Destination = iota // its handler may ask other nodes in turn
	NamedNode                     // the one in rpc.NodeHeader
	NodeOfTask                    // that of the field task of the request
)

const (
	viewer, operator, admin         = v1.RoleViewer, v1.RoleOperator, v1.RoleAdmin
	nobody                  v1.Role = ""
)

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
var calls = map[string]call{
	// How to get a certificate.
	rpc.Membership_Join_FullMethodName:  {Here, nobody, anyone, harmless},
	rpc.Membership_Login_FullMethodName: {Here, nobody, anyone, harmless},
	rpc.Membership_Renew_FullMethodName: {Here, nobody, user | worker | expiredNode, harmless},

	rpc.SignOn_IdentityProvider_FullMethodName: {Here, nobody, anyone, harmless},
	rpc.SignOn_BrowserLogin_FullMethodName:     {Here, nobody, anyone, harmless},
	rpc.SignOn_Session_FullMethodName:          {Here, nobody, user, harmless},
	rpc.SignOn_Logout_FullMethodName:           {Here, nobody, user, harmless},

	// The store. What people and workers see and write there is up to kinds.go and worker.go.
	rpc.Warren_Get_FullMethodName:     {Here, viewer, serviceTask | worker, byView},
	rpc.Warren_List_FullMethodName:    {Here, viewer, serviceTask | worker | removedNode | duplicateNode, byView},
	rpc.Warren_Watch_FullMethodName:   {Here, viewer, serviceTask | worker | removedNode | duplicateNode, byView},
	rpc.Warren_Commit_FullMethodName:  {Here, viewer, serviceTask | worker, byView},
	rpc.Warren_Preview_FullMethodName: {Here, operator, serviceTask, byView},

	// To see how things are.
	rpc.Warren_Logs_FullMethodName:           {Here, viewer, 0, checked((*Confinement).readLog)},
	rpc.TaskLogs_ListLogs_FullMethodName:     {Here, viewer, 0, filtered(checked((*Confinement).findLogs), (*Confinement).ownLogs)},
	rpc.TaskLogs_LastLines_FullMethodName:    {Here, viewer, 0, filtered(checked((*Confinement).findLogs), (*Confinement).ownLines)},
	rpc.Warren_ListImages_FullMethodName:     {NamedNode, viewer, 0, filtered(harmless, (*Confinement).ownImages)},
	rpc.Warren_WatchPulls_FullMethodName:     {NamedNode, viewer, 0, filtered(harmless, (*Confinement).ownPulls)},
	rpc.Warren_Usage_FullMethodName:          {NamedNode, viewer, 0, filtered(harmless, (*Confinement).ownUsage)},
	rpc.UsageHistory_History_FullMethodName:  {NamedNode, viewer, 0, filtered(harmless, (*Confinement).ownHistory)},
	rpc.Fences_Refusals_FullMethodName:       {NodeOfTask, viewer, 0, checked((*Confinement).refusals)},
	rpc.Docker_Connect_FullMethodName:        {Here, viewer, worker, byCalls}, // a worker: for its own tasks
	rpc.Warren_Info_FullMethodName:           {Here, viewer, 0, harmless},     // after MaskCheck
	rpc.Warren_Graph_FullMethodName:          {Here, viewer, 0, harmless},
	rpc.Warren_Why_FullMethodName:            {Here, viewer, 0, filtered(checked((*Confinement).why), (*Confinement).ownReasons)},
	rpc.Membership_Whoami_FullMethodName:     {Here, viewer, serviceTask | scraper | worker | expiredNode, harmless},
	rpc.Membership_Managers_FullMethodName:   {Here, viewer, newManager | expiredNode, harmless},
	rpc.Volumes_ListSnapshots_FullMethodName: {Here, viewer, 0, checked(useVolume[*rpc.ListSnapshotsRequest])},
	healthpb.Health_Check_FullMethodName:     {Here, viewer, 0, harmless},
	healthpb.Health_Watch_FullMethodName:     {Here, viewer, 0, harmless},
	healthpb.Health_List_FullMethodName:      {Here, viewer, 0, harmless},

	reflectv1.ServerReflection_ServerReflectionInfo_FullMethodName:      {Here, viewer, 0, harmless},
	reflectv1alpha.ServerReflection_ServerReflectionInfo_FullMethodName: {Here, viewer, 0, harmless},

	// To work with services and machines.
	rpc.Warren_Exec_FullMethodName:              {Here, operator, 0, checked((*Confinement).exec)},
	rpc.Warren_Forward_FullMethodName:           {Here, operator, 0, checked((*Confinement).forward)},
	rpc.Warren_ReadFiles_FullMethodName:         {Here, operator, 0, checked((*Confinement).readFiles)},
	rpc.Warren_WriteFiles_FullMethodName:        {Here, operator, 0, checked((*Confinement).writeFiles)},
	rpc.Warren_ImportImage_FullMethodName:       {Here, operator, 0, checked((*Confinement).importImage)},
	rpc.Blobs_Upload_FullMethodName:             {Here, operator, 0, byRegistry},
	rpc.Deltas_FindBlobs_FullMethodName:         {Here, operator, 0, byRegistry},
	rpc.Deltas_ApplyDelta_FullMethodName:        {Here, operator, 0, byRegistry},
	rpc.Layers_Find_FullMethodName:              {NamedNode, operator, 0, checked(useLayers[*rpc.FindLayersRequest])},
	rpc.Layers_Hold_FullMethodName:              {NamedNode, operator, 0, checked(useLayers[*rpc.HoldLayersRequest])},
	rpc.Warren_RemoveImage_FullMethodName:       {Here, operator, 0, checked(changeImage[*rpc.RemoveImageRequest])},
	rpc.Warren_PinImage_FullMethodName:          {Here, operator, 0, checked(changeImage[*rpc.PinImageRequest])},
	rpc.Warren_TagImage_FullMethodName:          {Here, operator, 0, checked((*Confinement).tagImage)},
	rpc.Warren_PullImage_FullMethodName:         {Here, operator, 0, checked((*Confinement).pullImage)},
	rpc.Tags_ResolveImage_FullMethodName:        {NamedNode, operator, 0, checked((*Confinement).resolveImage)},
	rpc.Volumes_Snapshot_FullMethodName:         {Here, operator, 0, checked((*Confinement).useSnapshots)},
	rpc.Volumes_RestoreSnapshot_FullMethodName:  {Here, operator, 0, checked((*Confinement).restoreSnapshot)},
	rpc.Volumes_RemoveSnapshot_FullMethodName:   {Here, operator, 0, checked((*Confinement).useSnapshots)},
	rpc.VolumeData_HasData_FullMethodName:       {NamedNode, operator, 0, checked((*Confinement).useData)},
	rpc.VolumeData_RemoveKept_FullMethodName:    {NamedNode, operator, 0, checked((*Confinement).useData)},
	rpc.VolumeData_CompareUpload_FullMethodName: {NamedNode, operator, 0, checked((*Confinement).compareUpload)},
	rpc.VolumeBackups_Save_FullMethodName:       {NamedNode, operator, 0, checked((*Confinement).saveVolume)},
	rpc.VolumeBackups_Put_FullMethodName:        {Here, operator, worker, checked((*Confinement).putBackup)}, // a worker: files only, and of its own volumes
	rpc.VolumeBackups_Read_FullMethodName:       {NamedNode, operator, 0, checked((*Confinement).readBackup)},
	rpc.VolumeRestores_Room_FullMethodName:      {Here, operator, 0, checked((*Confinement).makeRoom)},
	rpc.VolumeRestores_List_FullMethodName:      {Here, operator, 0, checked(useVolume[*rpc.ListRestorableRequest])},
	rpc.VolumeRestores_Stage_FullMethodName:     {Here, operator, 0, checked((*Confinement).stageRestore)},
	rpc.Bundles_Apply_FullMethodName:            {Here, operator, 0, refused}, // whoever signed a bundle answers for what is in it; a bundle is applied with the rights of its signer
	rpc.Bundles_Export_FullMethodName:           {Here, operator, 0, checked((*Confinement).exportImages)},

	// What opens the cluster to others, or ends it.
	rpc.Warren_Stop_FullMethodName:            {Here, admin, 0, refused},
	rpc.Warren_Backup_FullMethodName:          {Here, admin, 0, refused},
	rpc.Membership_CreateToken_FullMethodName: {Here, admin, 0, refused},
	rpc.Membership_Yield_FullMethodName:       {Here, admin, 0, refused},
	rpc.Takeover_TakeOver_FullMethodName:      {Here, admin, 0, refused},
	rpc.Membership_Unlock_FullMethodName:      {Here, admin, 0, refused},
	rpc.Membership_Lock_FullMethodName:        {Here, admin, 0, refused},
	rpc.Moves_Fetch_FullMethodName:            {Here, admin, worker, refused}, // a worker: volumes that move to it; users move a volume by its spec
	rpc.Moves_Bring_FullMethodName:            {Here, admin, 0, refused},
	rpc.Debug_Reports_FullMethodName:          {Here, admin, 0, refused},
	rpc.Audit_Read_FullMethodName:             {Here, admin, 0, refused},

	// In place of a login on a machine. A manager passes them on for administrators, and for no node.
	rpc.NodeOperations_Process_FullMethodName: {Here, admin, 0, refused},
	rpc.NodeOperations_Log_FullMethodName:     {Here, admin, 0, refused},
	rpc.NodeOperations_Check_FullMethodName:   {Here, admin, 0, refused},
	rpc.NodeOperations_Restart_FullMethodName: {Here, admin, 0, refused},
	rpc.NodeOperations_Reboot_FullMethodName:  {Here, admin, 0, refused},
	rpc.Retirement_Retire_FullMethodName:      {Here, admin, 0, refused},

	// Backups that are stored on nodes. A worker reaches only those of its own volumes.
	rpc.BackupObjects_Put_FullMethodName:    {Here, admin, worker, refused},
	rpc.BackupObjects_Get_FullMethodName:    {Here, admin, worker, refused},
	rpc.BackupObjects_List_FullMethodName:   {Here, admin, worker, refused},
	rpc.BackupObjects_Delete_FullMethodName: {Here, admin, worker, refused},

	// Between nodes.
	rpc.Images_Locate_FullMethodName:         {Here, nobody, worker, refused}, // images of its tasks
	rpc.ImageRelay_Connect_FullMethodName:    {Here, admin, worker, refused},  // the other end wants a node's certificate and a permit
	rpc.Tags_ResolveElsewhere_FullMethodName: {Here, nobody, worker, refused}, // images of its tasks
	rpc.Metrics_Scrape_FullMethodName:        {Here, admin, 0, refused},       // it names a port and a path; viewers use HTTP
	rpc.TaskAPI_Connect_FullMethodName:       {Here, nobody, worker, refused}, // for its own tasks
	rpc.Membership_Heartbeat_FullMethodName:  {Here, nobody, worker, refused},
	rpc.Membership_Reach_FullMethodName:      {Here, nobody, worker | duplicateNode | oldNode, refused}, // to see whether they still are
	rpc.Membership_Place_FullMethodName:      {Here, nobody, newManager | expiredNode, refused},
	rpc.Membership_Relay_FullMethodName:      {Here, nobody, 0, refused},
}

// DestinationOf returns the node that answers the calls of a method.
func DestinationOf(method string) Destination { return calls[method].at }

// NeedsCertificate reports whether a call can be made only with a certificate.
func NeedsCertificate(method string) bool { return calls[method].also&anyone == 0 }

// describeCall names a call in a refusal. A verb for a node makes several calls, whose names tell its user nothing.
func describeCall(method string) string {
	if path.Dir(method) == path.Dir(rpc.NodeOperations_Process_FullMethodName) {
		return "to restart, reboot or check a node, or to read its log,"
	}
	return path.Base(method)
}
