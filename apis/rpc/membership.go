package rpc

import "time"

// NodeHeader is the metadata of a call with the node that it is for, if that is not the one that receives it.
const NodeHeader = "warren-node"

// PageHeader has the host of the published page through which a browser logs in.
const PageHeader = "warren-page"

// MachineHeader is the metadata of a node's calls with the ID of its machine, since copies of a disk have the same certificate.
const MachineHeader = "warren-machine"

// StaleTrailer is the metadata after an answer that may be outdated, with the reason.
const StaleTrailer = "warren-stale"

// MajorityHeader is the metadata of a call that wants an error in place of an answer that may be outdated. Its value
// is "true".
const MajorityHeader = "warren-majority"

// ReleaseHeader is the metadata of a call with the release whose fields the caller knows. When the caller writes, the
// server keeps the fields of later releases.
const ReleaseHeader = "warren-release"

// TokenParams are the parameters of a new token.
type TokenParams struct {
	Role string
	TTL  time.Duration
	Uses int
	User string // who logs in with it, if that is fixed
	// Project limits a technician.
	Project string
	// Program asks for a credential of this name, without Uses and User. A TTL of 0 then means no expiry.
	Program string
}

// IssuedToken is a new token.
type IssuedToken struct {
	Text    string // shown only now
	ID      string
	Expires time.Time
	Address string // of the manager, if it knows how others reach it
}

// JoinParams are what a machine sends to become a node.
type JoinParams struct {
	Token, Name string
	CSR         []byte // PKCS #10, DER
	Address     string // HOST:PORT at which managers reach it; required to become one
}

// JoinResult is what makes it a node.
type JoinResult struct {
	Certificate []byte // DER
	Cluster     string // of the cluster
	Role        string
	Authority   []byte   // for managers: the authority as it is stored, and the key that opens it
	Managers    []string // HOST:PORT
}

// RenewResult is a new certificate.
type RenewResult struct {
	Certificate []byte // DER
	Role        string // may differ from that of the old one
	Authority   []byte // for managers: the authority as it is stored, and the key that opens it
}

// AddMemberParams ask for a place among the members of the store, or for another address.
type AddMemberParams struct {
	Address string // HOST:PORT
	Replace bool   // this node has lost its data, and gives up its old place
	Moved   bool   // it is a member already, and has another address now
}

// StoreID tells apart the stores of a cluster: a recovered one is a new store, with a higher revision than any before. Of two that meet, the older
// one gives way.
type StoreID struct {
	ID       string
	Revision int64
}

// Older reports whether a store gives way to another.
func (s StoreID) Older(than StoreID) bool {
	return s.ID != "" && than.ID != "" && s.ID != than.ID && s.Revision < than.Revision
}

// AddMemberResult is the place of a new member.
type AddMemberResult struct {
	ID    uint64
	Peers []string // HOST:PORT of the other members
}

// MemberStatus is what a manager knows of another one, or of itself.
type MemberStatus struct {
	Name      string `json:"name"`
	Address   string `json:"address,omitempty"` // HOST:PORT
	Leader    bool   `json:"leader"`
	Voter     bool   `json:"voter"` // false while it receives the store
	Reachable bool   `json:"reachable"`
	Detail    string `json:"detail,omitempty"` // only from the manager itself: what is wrong, or will be
}

// ToRelay returns a request with the revision of VIPs that each node has applied.
func ToRelay(applied map[string]int64) *RelayRequest {
	r := &RelayRequest{}
	for node, turn := range applied {
		r.Nodes, r.Applied = append(r.Nodes, node), append(r.Applied, turn)
	}
	return r
}

// ByNode is the inverse of ToRelay.
func (r *RelayRequest) ByNode() map[string]int64 {
	out := map[string]int64{}
	for i, node := range r.GetNodes() {
		if out[node] = 0; i < len(r.GetApplied()) {
			out[node] = r.GetApplied()[i]
		}
	}
	return out
}

// ToManagers converts the status of managers, and their store, to a message.
func ToManagers(all []MemberStatus, kept StoreID) *ManagersResponse {
	r := &ManagersResponse{Store: kept.ID, Revision: kept.Revision}
	for _, m := range all {
		r.Managers = append(r.Managers, &Manager{Name: m.Name, Address: m.Address, Leader: m.Leader, Voter: m.Voter, Reachable: m.Reachable, Detail: m.Detail})
	}
	return r
}

// Statuses returns the status of the managers.
func (r *ManagersResponse) Statuses() (out []MemberStatus) {
	for _, m := range r.GetManagers() {
		out = append(out, MemberStatus{Name: m.GetName(), Address: m.GetAddress(), Leader: m.GetLeader(), Voter: m.GetVoter(), Reachable: m.GetReachable(), Detail: m.GetDetail()})
	}
	return out
}

// FromTokenParams converts parameters to a request.
func FromTokenParams(t TokenParams) *CreateTokenRequest {
	return &CreateTokenRequest{Role: t.Role, TtlNanos: int64(t.TTL), Uses: int64(t.Uses), User: t.User, Project: t.Project,
		Program: t.Program}
}

// Params is the inverse of FromTokenParams.
func (r *CreateTokenRequest) Params() TokenParams {
	return TokenParams{Role: r.GetRole(), TTL: time.Duration(r.GetTtlNanos()), Uses: int(r.GetUses()), User: r.GetUser(),
		Project: r.GetProject(), Program: r.GetProgram()}
}

// FromIssuedToken converts a token to an answer.
func FromIssuedToken(t IssuedToken) *CreateTokenResponse {
	return &CreateTokenResponse{Token: t.Text, Id: t.ID, ExpiresNanos: t.Expires.UnixNano(), Address: t.Address}
}

// Issued is the inverse of FromIssuedToken.
func (r *CreateTokenResponse) Issued() IssuedToken {
	return IssuedToken{Text: r.GetToken(), ID: r.GetId(), Expires: time.Unix(0, r.GetExpiresNanos()).UTC(), Address: r.GetAddress()}
}

// FromJoinParams converts parameters to a request.
func FromJoinParams(j JoinParams) *JoinRequest {
	// A manager of the last release refuses a machine without Locks where managers start locked.
	return &JoinRequest{Token: j.Token, Name: j.Name, Csr: j.CSR, Address: j.Address, Locks: true}
}

// Params is the inverse of FromJoinParams.
func (r *JoinRequest) Params() JoinParams {
	return JoinParams{Token: r.GetToken(), Name: r.GetName(), CSR: r.GetCsr(), Address: r.GetAddress()}
}

// FromJoinResult converts a result to an answer.
func FromJoinResult(j JoinResult) *JoinResponse {
	return &JoinResponse{Certificate: j.Certificate, Cluster: j.Cluster, Role: j.Role, Authority: j.Authority, Managers: j.Managers}
}

// Result is the inverse of FromJoinResult.
func (r *JoinResponse) Result() JoinResult {
	return JoinResult{Certificate: r.GetCertificate(), Cluster: r.GetCluster(), Role: r.GetRole(), Authority: r.GetAuthority(), Managers: r.GetManagers()}
}

// LoginParams are what a person sends to become a user.
type LoginParams struct {
	Token string
	User  string // may be empty if the token names the user
	CSR   []byte // PKCS #10, DER
	// IDToken comes from the cluster's identity provider, and replaces Token and User.
	IDToken string
	// Browser asks for a session beside the user's other keys. It selects the call SignOn.BrowserLogin.
	Browser bool
}

// LoginResult is what makes the person a user.
type LoginResult struct {
	Certificate []byte // DER
	Cluster     string // of the cluster
	Role, User  string
	Expires     time.Time // of a login with an ID token
}

// Identity is what the cluster knows of a caller.
type Identity struct {
	Name, Role string
	User       bool // has logged in: neither the manager's own key nor somebody on its machine
}

// FromLoginParams converts parameters to a request.
func FromLoginParams(l LoginParams) *LoginRequest {
	return &LoginRequest{Token: l.Token, User: l.User, Csr: l.CSR, IdToken: l.IDToken}
}

// Params is the inverse of FromLoginParams.
func (r *LoginRequest) Params() LoginParams {
	return LoginParams{Token: r.GetToken(), User: r.GetUser(), CSR: r.GetCsr(), IDToken: r.GetIdToken()}
}

// FromLoginResult converts a result to an answer.
func FromLoginResult(l LoginResult) *LoginResponse {
	r := &LoginResponse{Certificate: l.Certificate, Cluster: l.Cluster, Role: l.Role, User: l.User}
	if !l.Expires.IsZero() {
		r.ExpiresNanos = l.Expires.UnixNano()
	}
	return r
}

// Result is the inverse of FromLoginResult.
func (r *LoginResponse) Result() LoginResult {
	l := LoginResult{Certificate: r.GetCertificate(), Cluster: r.GetCluster(), Role: r.GetRole(), User: r.GetUser()}
	if r.GetExpiresNanos() != 0 {
		l.Expires = time.Unix(0, r.GetExpiresNanos())
	}
	return l
}

// Identity returns what the cluster knows of the caller.
func (r *WhoamiResponse) Identity() Identity {
	return Identity{Name: r.GetName(), Role: r.GetRole(), User: r.GetUser()}
}

// UnlockParams are an unlock key and what to do with it.
type UnlockParams struct {
	Text   string
	Passed bool // from another manager, and not to be passed on again
	Next   bool // it opens nothing yet, but will soon
	OnDisk bool // with Next: managers will start unattended, so it has to survive a power cut
}

// UnlockResult is how one manager took an unlock key.
type UnlockResult struct {
	Manager string
	Problem string // why it did not take the key; "" if it did
}

// LockStatus is whether managers start locked.
type LockStatus struct {
	Auto   bool           // managers start locked
	Key    string         // the unlock key
	Missed []UnlockResult // managers that did not get the new key, and are locked
}

// LockParams change whether managers start locked. Auto without a key only checks whether they could.
type LockParams struct {
	Auto bool
	Key  string
}

func toUnlocked(all []UnlockResult) (out []*UnlockedManager) {
	for _, u := range all {
		out = append(out, &UnlockedManager{Name: u.Manager, Problem: u.Problem})
	}
	return out
}

func unlocked(all []*UnlockedManager) (out []UnlockResult) {
	for _, u := range all {
		out = append(out, UnlockResult{Manager: u.GetName(), Problem: u.GetProblem()})
	}
	return out
}

// ToUnlocked converts results to an answer.
func ToUnlocked(all []UnlockResult) *UnlockResponse {
	return &UnlockResponse{Managers: toUnlocked(all)}
}

// Results is the inverse of ToUnlocked.
func (r *UnlockResponse) Results() []UnlockResult { return unlocked(r.GetManagers()) }

// ToLockRequest converts parameters to a request; nil only asks for the status.
func ToLockRequest(w *LockParams) *LockRequest {
	if w == nil {
		return &LockRequest{}
	}
	return &LockRequest{Change: true, Autolock: w.Auto, Key: w.Key}
}

// Params is the inverse of ToLockRequest.
func (r *LockRequest) Params() *LockParams {
	if !r.GetChange() {
		return nil
	}
	return &LockParams{Auto: r.GetAutolock(), Key: r.GetKey()}
}

// ToLock converts a status to an answer.
func ToLock(l LockStatus) *LockResponse {
	return &LockResponse{Autolock: l.Auto, Key: l.Key, Missed: toUnlocked(l.Missed)}
}

// Status is the inverse of ToLock.
func (r *LockResponse) Status() LockStatus {
	return LockStatus{Auto: r.GetAutolock(), Key: r.GetKey(), Missed: unlocked(r.GetMissed())}
}
