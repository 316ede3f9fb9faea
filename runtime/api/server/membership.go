package server

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"slices"
	"strconv"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"warren.io/warren/apis/meta"
	"warren.io/warren/apis/rpc"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/api/access"
	"warren.io/warren/runtime/pki"
	"warren.io/warren/runtime/policy"
	"warren.io/warren/runtime/policy/projects"
	"warren.io/warren/runtime/store"
)

// Membership admits nodes and users, and is what managers do for other nodes.
type Membership interface {
	CreateToken(ctx context.Context, w rpc.TokenParams) (rpc.IssuedToken, error)
	Join(ctx context.Context, j rpc.JoinParams) (rpc.JoinResult, error)
	// Login makes the caller a user.
	Login(ctx context.Context, l rpc.LoginParams) (rpc.LoginResult, error)
	// RenewUser returns a new certificate for a user.
	RenewUser(ctx context.Context, user string, csr []byte) ([]byte, error)
	// Renew returns a new certificate for a node.
	Renew(ctx context.Context, node string, csr []byte) (rpc.RenewResult, error)
	// RecordHeartbeat records a heartbeat, with the revision of VIPs that the node has applied.
	RecordHeartbeat(node string, applied int64)
	// Addresses returns the sorted HOST:PORT of all managers, none if they are not known. An error tells nodes to turn to another manager. It is
	// called for each heartbeat, and answers from memory.
	Addresses() ([]string, error)
	// AcceptTunnel takes a connection on which the API of a node answers. The connection is not used after it returns.
	AcceptTunnel(ctx context.Context, node string, c *rpc.StreamConn) error
	// AddMember makes a node that may be a manager a member of the store.
	AddMember(ctx context.Context, node string, w rpc.AddMemberParams) (rpc.AddMemberResult, error)
	// Yield gives up this manager's store for a newer one, which the manager at an address keeps.
	Yield(to string, newer rpc.StoreID) error
	// RecordRelayed records heartbeats that another manager received. It fails on a manager that does not lead.
	RecordRelayed(applied map[string]int64) error
	// Managers returns the status of all managers and the store that they keep. If certain, a majority confirms who they are.
	Managers(ctx context.Context, certain bool) ([]rpc.MemberStatus, rpc.StoreID, error)
	// Unlock opens the secrets of the cluster with a key: here and, unless another manager passed the key on, at the other managers.
	Unlock(ctx context.Context, key rpc.UnlockParams) ([]rpc.UnlockResult, error)
	// Lock returns whether managers start locked, after changing it as w says, unless that is nil.
	Lock(ctx context.Context, w *rpc.LockParams) (rpc.LockStatus, error)
}

// TargetNode returns the node that a call is for, "" for the one that receives it.
func TargetNode(ctx context.Context) string {
	if names := metadata.ValueFromIncomingContext(ctx, rpc.NodeHeader); len(names) > 0 {
		return names[0]
	}
	return ""
}

// unidentified is the ID of callers that do not send one.
const unidentified = "unidentified"

// machineID returns how the machine of a node identifies itself: copies of a disk have the same certificate.
func machineID(ctx context.Context) string {
	if ids := metadata.ValueFromIncomingContext(ctx, rpc.MachineHeader); len(ids) == 1 && meta.CheckName(ids[0]) == "" {
		return ids[0]
	}
	return unidentified
}

// membershipServer implements the Membership service.
type membershipServer struct {
	rpc.UnimplementedMembershipServer
	*Server
}

// CreateToken implements the API.
func (m membershipServer) CreateToken(ctx context.Context, r *rpc.CreateTokenRequest) (*rpc.CreateTokenResponse, error) {
	t, err := m.config.Membership.CreateToken(atPage(ctx), r.Params())
	return rpc.FromIssuedToken(t), err
}

// Join implements the API.
func (m membershipServer) Join(ctx context.Context, r *rpc.JoinRequest) (*rpc.JoinResponse, error) {
	if policy.IsTooOld(callerRelease(ctx)) {
		return nil, fmt.Errorf("%w: %w", store.ErrForbidden, policy.RefuseOld("this machine"))
	}
	j, err := m.config.Membership.Join(ctx, r.Params())
	return rpc.FromJoinResult(j), err
}

// Login implements the API.
func (m membershipServer) Login(ctx context.Context, r *rpc.LoginRequest) (*rpc.LoginResponse, error) {
	l, err := m.config.Membership.Login(ctx, r.Params())
	return rpc.FromLoginResult(l), err
}

// Whoami implements the API.
func (m membershipServer) Whoami(ctx context.Context, _ *rpc.WhoamiRequest) (*rpc.WhoamiResponse, error) {
	who := access.CallerOf(ctx)
	if who.IsNode() && m.config.SuccessorEpoch != nil {
		// Without the trailer, this manager counts as no successor.
		_ = grpc.SetTrailer(ctx, metadata.Pairs(pki.EpochTrailer, strconv.FormatInt(m.config.SuccessorEpoch(), 10)))
	}
	if m.config.Claim != nil && (who.IsNode() || who.Role == v1.RoleAdmin) {
		text, _ := json.Marshal(m.config.Claim())                                // it has only plain values
		_ = grpc.SetTrailer(ctx, metadata.Pairs(pki.ClaimTrailer, string(text))) // it fails only outside a call
	}
	if who.Role.IsLimited() {
		_ = grpc.SetTrailer(ctx, metadata.Pairs(projects.Trailer, who.Project)) // it fails only outside a call
	}
	return &rpc.WhoamiResponse{Name: who.Name, Role: string(who.Role), User: who.User}, nil
}

// Renew implements the API.
func (m membershipServer) Renew(ctx context.Context, r *rpc.RenewRequest) (*rpc.RenewResponse, error) {
	who := access.CallerOf(ctx)
	if who.User {
		cert, err := m.config.Membership.RenewUser(ctx, who.Name, r.GetCsr())
		return &rpc.RenewResponse{Certificate: cert}, err
	}
	n, err := m.config.Membership.Renew(ctx, who.Name, r.GetCsr())
	return &rpc.RenewResponse{Certificate: n.Certificate, Role: n.Role, Authority: n.Authority}, err
}

// Place implements the API.
func (m membershipServer) Place(ctx context.Context, r *rpc.PlaceRequest) (*rpc.PlaceResponse, error) {
	p, err := m.config.Membership.AddMember(ctx, access.CallerOf(ctx).Name, rpc.AddMemberParams{Address: r.GetAddress(), Replace: r.GetReplace(), Moved: r.GetMoved()})
	return &rpc.PlaceResponse{Id: p.ID, Peers: p.Peers}, err
}

// Yield implements the API.
func (m membershipServer) Yield(_ context.Context, r *rpc.YieldRequest) (*rpc.YieldResponse, error) {
	if _, _, err := net.SplitHostPort(r.GetAddress()); err != nil {
		return nil, rpc.Invalid("yield: %q is not HOST:PORT", r.GetAddress())
	}
	return &rpc.YieldResponse{}, m.config.Membership.Yield(r.GetAddress(), rpc.StoreID{ID: r.GetStore(), Revision: r.GetRevision()})
}

// Relay implements the API.
func (m membershipServer) Relay(_ context.Context, r *rpc.RelayRequest) (*rpc.RelayResponse, error) {
	return &rpc.RelayResponse{}, m.config.Membership.RecordRelayed(r.ByNode())
}

// Managers implements the API.
func (m membershipServer) Managers(ctx context.Context, r *rpc.ManagersRequest) (*rpc.ManagersResponse, error) {
	all, kept, err := m.config.Membership.Managers(ctx, r.GetCertain())
	return rpc.ToManagers(all, kept), err
}

// Unlock implements the API.
func (m membershipServer) Unlock(ctx context.Context, r *rpc.UnlockRequest) (*rpc.UnlockResponse, error) {
	p := rpc.UnlockParams{Text: r.GetKey(), Passed: r.GetPassed(), Next: r.GetNext(), OnDisk: r.GetOnDisk()}
	all, err := m.config.Membership.Unlock(ctx, p)
	return rpc.ToUnlocked(all), err
}

// Lock implements the API.
func (m membershipServer) Lock(ctx context.Context, r *rpc.LockRequest) (*rpc.LockResponse, error) {
	l, err := m.config.Membership.Lock(ctx, r.Params())
	return rpc.ToLock(l), err
}

// Heartbeat implements the API.
func (m membershipServer) Heartbeat(stream grpc.BidiStreamingServer[rpc.HeartbeatRequest, rpc.HeartbeatResponse]) error {
	ctx, done := m.life.with(stream.Context())
	defer done()
	ended := make(chan error, 1)
	go func() { ended <- answerHeartbeats(stream, m.config.Membership, access.CallerOf(ctx)) }()
	select {
	case err := <-ended:
		return err
	case <-ctx.Done():
		return watchError(ctx)
	}
}

// answerHeartbeats answers the heartbeats of a node until they end.
func answerHeartbeats(stream grpc.BidiStreamingServer[rpc.HeartbeatRequest, rpc.HeartbeatResponse], members Membership, node access.Caller) error {
	var told []string
	for {
		r, err := stream.Recv()
		if err != nil {
			return ignore(err)
		}
		members.RecordHeartbeat(node.Name, r.GetApplied())
		// After a jump of this clock an idle worker would not learn otherwise that its peers refuse its certificate.
		if err := node.CheckExpiry(); err != nil {
			return err
		}
		managers, err := members.Addresses()
		if err != nil {
			return err
		}
		answer := &rpc.HeartbeatResponse{}
		if !slices.Equal(managers, told) {
			told, answer.Managers = managers, managers
		}
		if err := stream.Send(answer); err != nil {
			return err
		}
	}
}

// Reach implements the API.
func (m membershipServer) Reach(stream grpc.BidiStreamingServer[rpc.ReachPiece, rpc.ReachPiece]) error {
	ctx, done := m.life.with(stream.Context())
	defer done()
	node := access.CallerOf(ctx).Name
	c := rpc.NewStreamConn(node, stream.Recv, stream.Send, done)
	defer c.Close()
	return m.config.Membership.AcceptTunnel(ctx, node, c)
}
