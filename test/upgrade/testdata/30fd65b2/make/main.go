// SPDX-License-Identifier: Apache-2.0

// Make writes what a release leaves behind, when it is built from that release: see
// make.sh beside it.
//
//	make undisturbed FILE   runs the job's whole input in memory and writes the results
//	make closed DIR         runs the first part and closes, so that the stores' own files hold it
//	make killed DIR         runs the second part, and is killed before its last commit
//	make broker DIR         fills a single broker, and is killed
//	make cluster DIR        fills a cluster of three, and is killed
package main

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace"
	"github.com/millrace/millrace/broker"
	"github.com/millrace/millrace/internal/released/testdata/30fd65b2/job"
	"github.com/millrace/millrace/test/upgrade/testdata/30fd65b2/site"
	earlier "github.com/millrace/millrace/test/upgrade/testdata/94ee7f8/job"
)

var log = slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelWarn}))

func main() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	commands := map[string]func(context.Context, string) error{
		"undisturbed": undisturbed, "closed": closed, "killed": killed, "broker": single, "cluster": cluster,
	}
	exitOn(commands[os.Args[1]](ctx, os.Args[2]))
}

func exitOn(err error) {
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func kill() error { return syscall.Kill(os.Getpid(), syscall.SIGKILL) }

func undisturbed(ctx context.Context, file string) error {
	b, err := earlier.OpenBroker(ctx, "", log)
	if err != nil {
		return err
	}
	r := &job.Run{Run: b}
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

func closed(ctx context.Context, dir string) error {
	b, err := earlier.OpenBroker(ctx, dir, log)
	if err != nil {
		return err
	}
	r, stores := &job.Run{Run: b, ServiceDown: true}, millrace.Stores(dir)
	if err := r.Start(ctx, stores, log); err != nil {
		return err
	}
	return errors.Join(r.Send(ctx, 0), r.App.Close(ctx), stores.Close(), r.Broker.Close())
}

// killed has the last batch of the part processed in one transaction, which fills the repartition
// topics. The process dies when the next transaction, which reads them, is about to be committed.
func killed(ctx context.Context, dir string) error {
	b, err := earlier.OpenBroker(ctx, dir, log)
	if err != nil {
		return err
	}
	r := &job.Run{Run: b, ServiceDown: true}
	var commitsLeft atomic.Int64
	r.Dial = func(dialing context.Context, network, addr string) (net.Conn, error) {
		conn, err := b.Broker.Dial(dialing, network, addr)
		return watched{conn, func() {
			if commitsLeft.Add(-1) == 0 {
				exitOn(checkPending(ctx, r))
				exitOn(kill())
			}
		}}, err
	}
	if err := r.Start(ctx, millrace.Stores(dir), log); err != nil {
		return err
	}
	batches := job.Part(1)
	if err := r.SendBatches(ctx, batches[:len(batches)-1]); err != nil {
		return err
	}
	r.App.Pause()
	if err := r.Client.ProduceSync(ctx, batches[len(batches)-1]...).FirstErr(); err != nil {
		return err
	}
	time.Sleep(2 * time.Second) // for the fetches; checkPending notices if that was too short
	commitsLeft.Store(2)
	r.App.Resume()
	<-ctx.Done()
	return ctx.Err()
}

// checkPending fails unless each repartition topic has unread records, and a transaction is open in the results.
func checkPending(ctx context.Context, r *job.Run) error {
	unread, open, err := r.Pending(ctx)
	if err != nil {
		return err
	}
	topics, err := r.Admin.ListTopics(ctx)
	for _, name := range topics.Names() {
		if strings.HasSuffix(name, "-repartition") && !slices.Contains(unread, name) {
			err = errors.Join(err, fmt.Errorf("%s has no unread records", name))
		}
	}
	if !slices.Contains(open, job.Results.Name()) {
		err = errors.Join(err, fmt.Errorf("no transaction is open in the results, only in %v", open))
	}
	return err
}

// A watched connection calls a function before it sends an EndTxn request.
type watched struct {
	net.Conn
	beforeEndTxn func()
}

func (w watched) Write(p []byte) (int, error) {
	if len(p) > 6 && int(binary.BigEndian.Uint32(p)) == len(p)-4 && kmsg.Key(binary.BigEndian.Uint16(p[4:])) == kmsg.EndTxn {
		w.beforeEndTxn()
	}
	return w.Conn.Write(p)
}

func single(ctx context.Context, dir string) error {
	source, err := earlier.OpenBroker(ctx, "", log)
	if err != nil {
		return err
	}
	if _, err := source.Admin.CreateTopic(ctx, 1, -1, nil, site.Mirrored); err != nil {
		return err
	}
	if err := source.Client.ProduceSync(ctx, &kgo.Record{Topic: site.Mirrored, Value: []byte("copied")}).FirstErr(); err != nil {
		return err
	}
	s, err := fill(ctx, dir, 1, broker.Mirror{
		From: source.Broker.Bootstrap(), ClientOptions: []kgo.Opt{kgo.Dialer(source.Broker.Dial)}, SkipACLs: true,
	})
	if err != nil {
		return err
	}
	err = site.Await(ctx, func() error {
		ends, err := s.Admin.ListEndOffsets(ctx, site.Mirrored)
		if end, _ := ends.Lookup(site.Mirrored, 0); end.Offset != 1 {
			return errors.Join(err, errors.New("the mirror topic is not copied"))
		}
		return nil
	})
	if err := errors.Join(err, s.FillQueue(ctx)); err != nil {
		return err
	}
	return kill()
}

func cluster(ctx context.Context, dir string) error {
	if _, err := fill(ctx, dir, 3, broker.Mirror{}); err != nil {
		return err
	}
	return kill()
}

func fill(ctx context.Context, dir string, brokers int, mirror broker.Mirror) (*site.Site, error) {
	if err := errors.Join(os.MkdirAll(dir, 0o755), os.Chdir(dir)); err != nil {
		return nil, err
	}
	s, err := site.Open(ctx, ".", brokers, mirror, log)
	if err != nil {
		return nil, err
	}
	clients := &earlier.Run{Broker: s.Brokers[0], Client: s.Client, Admin: s.Admin}
	return s, errors.Join(clients.WriteLogs(ctx), s.Fill(ctx), clients.JoinGroups(ctx))
}
