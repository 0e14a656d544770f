// SPDX-License-Identifier: Apache-2.0

package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/cmd/millrace/internal/cli"
)

// NewUsers returns "millrace users".
func NewUsers(f *cli.Flags) *cobra.Command {
	cmd := cli.Group("users", "List, set and delete the users that log in with a password", newUsersList(f), newUsersSet(f), newUsersDelete(f))
	f.Add(cmd)
	return cmd
}

// A credential is a user's password for one mechanism.
type credential struct {
	User       string `json:"user"`
	Mechanism  string `json:"mechanism"`
	Iterations int32  `json:"iterations,omitempty"`
}

func newUsersList(f *cli.Flags) *cobra.Command {
	return &cobra.Command{
		Use: "list [USER...]", Short: "List users with their mechanisms", Example: "  millrace users list", ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, names []string) error {
			return f.Admin(cmd.Context(), func(ctx context.Context, adm *kadm.Client, _ *kgo.Client) error {
				users, err := adm.DescribeUserSCRAMs(ctx, slices.Compact(slices.Sorted(slices.Values(names)))...)
				if err != nil {
					return err
				}
				var failures cli.Failures
				all, table := []credential{}, cli.NewTable("USER", "MECHANISM", "#ITERATIONS")
				for _, u := range users.Sorted() {
					failures.Add(cli.Clean(u.User), cli.Explain(u.Err, u.ErrMessage))
					slices.SortFunc(u.CredInfos, func(a, b kadm.CredInfo) int { return cmp.Compare(a.Mechanism, b.Mechanism) })
					for _, c := range u.CredInfos {
						all = append(all, credential{u.User, c.Mechanism.String(), c.Iterations})
						table.Row(u.User, c.Mechanism.String(), c.Iterations)
					}
				}
				return errors.Join(f.Print(cmd.OutOrStdout(), all, table.Write), failures.Err())
			})
		},
	}
}

func newUsersSet(f *cli.Flags) *cobra.Command {
	var iterations int32
	cmd := &cobra.Command{
		Use: "set USER", Short: "Create a user, or change its password", Example: "  millrace users set billing < billing.password",
		Long: `Create a user, or change its password. The new password is read from standard input, with a
prompt on a terminal. --user and --password are the administrator's credentials.`,
	}
	cmd.Flags().Int32Var(&iterations, "iterations", 4096, "number of password hash iterations, 4096 to 16384")
	return changesUser(cmd, f, "set", func(user string) (credentialChange, error) {
		if iterations < 4096 || iterations > 16384 {
			return nil, cli.Usagef("--iterations %d: want 4096 to 16384", iterations)
		}
		if err := checkUserName(user); err != nil {
			return nil, err
		}
		password, err := cli.ReadPassword(cmd.InOrStdin(), cmd.ErrOrStderr())
		return func(ctx context.Context, adm *kadm.Client, m kadm.ScramMechanism) (kadm.AlteredUserSCRAMs, error) {
			return adm.AlterUserSCRAMs(ctx, nil, []kadm.UpsertSCRAM{{User: user, Mechanism: m, Iterations: iterations, Password: password}})
		}, err
	})
}

// checkUserName rejects a principal such as "User:bob", which the cluster would treat as a different user name.
func checkUserName(user string) error {
	if name, ok := strings.CutPrefix(user, "User:"); ok {
		return cli.Usagef("%q is a principal: the user's name is %q", user, name)
	}
	return nil
}

func newUsersDelete(f *cli.Flags) *cobra.Command {
	cmd := &cobra.Command{Use: "delete USER", Short: "Delete a user; its ACLs and its open connections stay", Example: "  millrace users delete billing"}
	return changesUser(cmd, f, "deleted", func(user string) (credentialChange, error) {
		return func(ctx context.Context, adm *kadm.Client, m kadm.ScramMechanism) (kadm.AlteredUserSCRAMs, error) {
			return adm.AlterUserSCRAMs(ctx, []kadm.DeleteSCRAM{{User: user, Mechanism: m}}, nil)
		}, nil
	})
}

// A credentialChange sends the request that changes a user's credential for one mechanism. Each mechanism needs its own
// request, because a request may name a user only once.
type credentialChange func(context.Context, *kadm.Client, kadm.ScramMechanism) (kadm.AlteredUserSCRAMs, error)

// changesUser sets up cmd to change a user's credentials. The function plan returns the change to apply per mechanism.
func changesUser(cmd *cobra.Command, f *cli.Flags, verb string, plan func(user string) (credentialChange, error)) *cobra.Command {
	only := cmd.Flags().String("mechanism", "", "SCRAM-SHA-256 or SCRAM-SHA-512 (default: both)")
	cmd.Args, cmd.ValidArgsFunction = cli.Args(cobra.ExactArgs(1)), cobra.NoFileCompletions
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		mechanisms := slices.DeleteFunc([]kadm.ScramMechanism{kadm.ScramSha256, kadm.ScramSha512}, func(m kadm.ScramMechanism) bool {
			return *only != "" && !strings.EqualFold(*only, m.String())
		})
		if len(mechanisms) == 0 {
			return cli.Usagef("--mechanism %q: want SCRAM-SHA-256 or SCRAM-SHA-512", *only)
		}
		change, err := plan(args[0])
		if err != nil {
			return err
		}
		return f.Admin(cmd.Context(), func(ctx context.Context, adm *kadm.Client, _ *kgo.Client) error {
			done, err := change.each(ctx, adm, args[0], mechanisms)
			return errors.Join(err, f.Print(cmd.OutOrStdout(), done, func(w io.Writer) (err error) {
				for _, c := range done {
					_, err = fmt.Fprintf(w, "%s %s of %s\n", verb, c.Mechanism, cli.Clean(c.User))
				}
				return err
			}))
		})
	}
	return cmd
}

// each applies the change for each mechanism. It returns the changed credentials, even after an error.
func (change credentialChange) each(ctx context.Context, adm *kadm.Client, user string, mechanisms []kadm.ScramMechanism) ([]credential, error) {
	done := []credential{}
	for _, m := range mechanisms {
		results, err := change(ctx, adm, m)
		switch r := results[user]; {
		case err != nil:
			return done, err
		case r.Err == nil:
			done = append(done, credential{User: user, Mechanism: m.String()})
		case !errors.Is(r.Err, kerr.ResourceNotFound):
			return done, cli.Explain(r.Err, r.ErrMessage)
		}
	}
	if len(done) == 0 {
		return done, fmt.Errorf("there is no user %q with a password for %v", user, mechanisms)
	}
	return done, nil
}
