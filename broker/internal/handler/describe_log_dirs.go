// SPDX-License-Identifier: Apache-2.0

package handler

import (
	"context"
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/broker/internal/topics"
	"github.com/millrace/millrace/internal/kafka/acl"
	"github.com/millrace/millrace/internal/sys/vfs"
)

// DescribeLogDirs (35), versions 1-5. It reports the single data directory, the sizes of its logs and, if known, the
// space on its disk.

func (h *clusterAPI) describeLogDirs(_ context.Context, r *request) kmsg.Response {
	req := r.Request.(*kmsg.DescribeLogDirsRequest)
	resp := req.ResponseKind().(*kmsg.DescribeLogDirsResponse)
	if resp.ErrorCode = codeOf(h.auth.authorize(r, acl.Describe, acl.Cluster())); resp.ErrorCode != 0 {
		return resp
	}
	dir := kmsg.NewDescribeLogDirsResponseDir()
	dir.Dir, dir.TotalBytes, dir.UsableBytes = h.dir, -1, -1
	dir.IsCordoned = h.topics.Configs.Defaults().Cordoned()
	if s, ok := h.fs.(vfs.Spacer); ok {
		total, usable, err := s.Space(h.dir)
		switch {
		case errors.Is(err, errors.ErrUnsupported):
		case err != nil:
			h.log.Warn("read the free disk space", "dir", h.dir, "err", err)
			dir.ErrorCode = kerr.KafkaStorageError.Code
		default:
			dir.TotalBytes, dir.UsableBytes = total, usable
		}
	}
	dir.Topics = []kmsg.DescribeLogDirsResponseDirTopic{}
	if req.Topics == nil {
		for _, t := range h.topics.All() {
			dir.Topics = append(dir.Topics, sizes(t, t.Partitions()))
		}
	}
	for i := range req.Topics {
		if t := h.topics.Named(req.Topics[i].Topic); t != nil {
			if parts := partitionsOf(t, req.Topics[i].Partitions); len(parts) > 0 {
				dir.Topics = append(dir.Topics, sizes(t, parts))
			}
		}
	}
	dir.Topics = slices.DeleteFunc(dir.Topics, func(t kmsg.DescribeLogDirsResponseDirTopic) bool { return len(t.Partitions) == 0 })
	resp.Dirs = append(resp.Dirs, dir)
	return resp
}

// partitionsOf returns the partitions of t that have the given numbers, without duplicates.
func partitionsOf(t *topics.Topic, numbers []int32) []*topics.Partition {
	var parts []*topics.Partition
	numbers = slices.Compact(slices.Sorted(slices.Values(numbers)))
	for _, i := range numbers {
		if p := t.Partition(i); p != nil {
			parts = append(parts, p)
		}
	}
	return parts
}

func sizes(t *topics.Topic, parts []*topics.Partition) kmsg.DescribeLogDirsResponseDirTopic {
	at := kmsg.NewDescribeLogDirsResponseDirTopic()
	at.Topic = t.Name
	for _, p := range parts {
		if p.Log == nil {
			continue
		}
		ap := kmsg.NewDescribeLogDirsResponseDirTopicPartition()
		ap.Partition, ap.Size = p.Index, p.Log.Size()
		at.Partitions = append(at.Partitions, ap)
	}
	return at
}
