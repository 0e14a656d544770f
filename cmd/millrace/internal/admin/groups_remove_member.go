// SPDX-License-Identifier: Apache-2.0

package admin

import (
	"context"
	"fmt"
	"io"
	"slices"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/cmd/millrace/internal/cli"
	"github.com/millrace/millrace/internal/kafka/admin/groups"
)

// A memberResult is the outcome for one member.
type memberResult struct {
	Member   string `json:"member"`
	Instance string `json:"instance,omitempty"`
	Error    string `json:"error,omitempty"`
}

func newGroupsRemoveMember(f *cli.Flags) *cobra.Command {
	return &cobra.Command{
		Use: "remove-member GROUP MEMBER...", Short: "Remove members that have died", Args: cli.Args(cobra.MinimumNArgs(2)),
		Long: `Remove members from a group, by the member id or instance id that "groups members" shows.
Their partitions are reassigned immediately, without waiting for the session timeout.
Use it for instances that have died: a live instance just joins again.`,
		Example: `  millrace groups members shop
  millrace groups remove-member shop shop-host-7`,
		RunE: func(cmd *cobra.Command, args []string) error {
			return f.Admin(cmd.Context(), func(ctx context.Context, _ *kadm.Client, cl *kgo.Client) error {
				return removeSome(ctx, f, cl, args[0], args[1:], cmd.OutOrStdout())
			})
		},
		ValidArgsFunction: cli.First(f.Groups()),
	}
}

// removeSome removes the named members. It removes none if one of them is not in the group.
func removeSome(ctx context.Context, f *cli.Flags, cl *kgo.Client, group string, names []string, w io.Writer) error {
	var failures cli.Failures
	infos, err := describeGroups(ctx, cl, &failures, group)
	if err != nil {
		return err
	}
	if err := failures.Err(); err != nil {
		return err
	}
	if infos[0].Type == groups.Share {
		return fmt.Errorf("%s is a share group: its members can only leave by themselves or by share.session.timeout.ms", group)
	}
	var members []groups.Member
	for _, name := range names {
		i := slices.IndexFunc(infos[0].Members, func(m groups.Member) bool { return name != "" && (m.Member == name || m.Instance == name) })
		if i < 0 {
			return fmt.Errorf("group %s has no member %q: see millrace groups members %s", group, name, group)
		}
		members = append(members, infos[0].Members[i])
	}
	resp, err := leaveFor(ctx, cl, group, members, "removed by an administrator")
	if err != nil {
		return err
	}
	all := []memberResult{}
	for i, m := range members {
		r := memberResult{Member: m.Member, Instance: m.Instance}
		if i < len(resp.Members) {
			err := kerr.ErrorForCode(resp.Members[i].ErrorCode)
			failures.Add("member "+m.Member, err)
			r.Error = errorText(err)
		}
		all = append(all, r)
	}
	err = f.Print(w, all, func(w io.Writer) error {
		for _, m := range all {
			if m.Error == "" {
				fmt.Fprintf(w, "removed %s\n", cli.Clean(m.Member))
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	return failures.Err()
}

// leaveFor sends a LeaveGroup request on behalf of members.
func leaveFor(ctx context.Context, cl *kgo.Client, group string, members []groups.Member, reason string) (*kmsg.LeaveGroupResponse, error) {
	req := kmsg.NewPtrLeaveGroupRequest()
	req.Group = group
	for _, m := range members {
		leaving := kmsg.NewLeaveGroupRequestMember()
		leaving.MemberID = m.Member
		if m.Instance != "" {
			leaving.InstanceID = kmsg.StringPtr(m.Instance)
		}
		leaving.Reason = &reason
		req.Members = append(req.Members, leaving)
	}
	resp, err := req.RequestWith(ctx, cl)
	if err == nil {
		err = kerr.ErrorForCode(resp.ErrorCode)
	}
	if err != nil {
		return nil, fmt.Errorf("remove members: %w", err)
	}
	return resp, nil
}
