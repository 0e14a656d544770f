// SPDX-License-Identifier: Apache-2.0

// Make writes what a release leaves behind, when it is built from that release: see
// make.sh beside it.
//
//	make undisturbed FILE   runs the whole input in memory and writes the results
//	make killed DIR         runs all parts but the last one; the last process is killed
package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/millrace/millrace"
	"github.com/millrace/millrace/test/upgrade/testdata/94ee7f8/job"
)

func main() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	var err error
	switch how, dir := os.Args[1], os.Args[2]; how {
	case "undisturbed":
		err = undisturbed(ctx, dir)
	case "killed":
		err = killed(ctx, dir)
	case "part":
		err = part(ctx, dir)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// undisturbed runs the whole input and writes the results to a file.
func undisturbed(ctx context.Context, file string) error {
	log := slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelWarn}))
	r, err := job.OpenBroker(ctx, "", log)
	if err != nil {
		return err
	}
	if err := r.Start(ctx, millrace.Stores(""), log); err != nil {
		return err
	}
	for part := range job.Parts {
		if err := r.Send(ctx, part); err != nil {
			return err
		}
	}
	lines, err := r.Lines(ctx)
	return errors.Join(err, r.Close(ctx), os.WriteFile(file, []byte(strings.Join(lines, "\n")+"\n"), 0o644))
}

// killed runs the first part in a process that is closed, so that the stores' own files
// hold it, and the second one in a process that is killed.
func killed(ctx context.Context, dir string) error {
	for range job.Parts - 1 {
		cmd := exec.CommandContext(ctx, os.Args[0], "part", dir)
		cmd.Stdout, cmd.Stderr = os.Stderr, os.Stderr
		if err := cmd.Run(); err != nil && !strings.Contains(err.Error(), "signal: killed") {
			return err
		}
	}
	return ctx.Err()
}

func part(ctx context.Context, dir string) error {
	log := slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelWarn}))
	_, err := os.Stat(filepath.Join(dir, "broker"))
	first := os.IsNotExist(err)
	r, err := job.OpenBroker(ctx, dir, log)
	if err != nil {
		return err
	}
	stores := millrace.Stores(dir)
	if err := r.Start(ctx, stores, log); err != nil {
		return err
	}
	if first {
		return errors.Join(r.WriteLogs(ctx), r.Send(ctx, 0), r.App.Close(ctx), stores.Close(), r.Broker.Close())
	}
	if err := errors.Join(r.Send(ctx, 1), r.JoinGroups(ctx)); err != nil {
		return err
	}
	return syscall.Kill(os.Getpid(), syscall.SIGKILL)
}
