// SPDX-License-Identifier: Apache-2.0

package redis

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	goredis "github.com/redis/go-redis/v9"

	"github.com/millrace/millrace/connect"
)

// reserved is the prefix of the Redis keys that the sink keeps for its own bookkeeping.
const reserved = "millrace:sink:"

// An offsetStore runs Redis commands and advances the sink's offsets in one atomic step. A connector's offsets are
// stored in a Redis hash. Each field is named "TOPIC:PARTITION" and has the value "NEXT_OFFSET OWNER TOPIC_ID". The
// owner is a random token. A task that claims the partition sets a new owner, which fences the previous task.
type offsetStore struct {
	client  *goredis.Client
	task    *connect.Task
	key     string
	cursors map[connect.Partition]*cursor
}

// A cursor is a task's copy of one partition's field in the hash of offsets.
type cursor struct {
	field string
	next  int64  // the offset of the next record, or -1
	owner string // the rest of the field's value, after the offset: " OWNER TOPIC_ID"
}

// A command is a Redis command. Without arguments, it is a no-op.
type command struct {
	args        []any
	record      *connect.Record
	movesOffset bool // once this command has run, the stored offset advances past the record
}

func newOffsetStore(client *goredis.Client, task *connect.Task) *offsetStore {
	return &offsetStore{client, task, reserved + "offsets:" + task.Connector, map[connect.Partition]*cursor{}}
}

func fieldOf(p connect.Partition) string { return p.Topic + ":" + strconv.Itoa(int(p.Number)) }

// claimScript makes a task the owner of a partition. Its arguments are the field name, the owner, the topic ID, and a
// new offset or "" to keep the stored one. It returns the offset, the topic ID, and whether the topic ID has changed.
const claimScript = `
local at, id = string.match(redis.call('HGET', KEYS[1], ARGV[1]) or '-1 - ', '^(%S+) %S+ (.*)$')
local anew = id ~= '' and ARGV[3] ~= '' and id ~= ARGV[3]
if ARGV[4] ~= '' then at = ARGV[4] elseif anew then at = '-1' end
if ARGV[3] ~= '' then id = ARGV[3] end
redis.call('HSET', KEYS[1], ARGV[1], at .. ' ' .. ARGV[2] .. ' ' .. id)
return {at, id, tostring(anew)}`

func (o *offsetStore) claim(ctx context.Context, p connect.Partition, offset string) (_ *cursor, err error) {
	var id string
	if o.task.TopicID != nil {
		if id, err = o.task.TopicID(ctx, p.Topic); err != nil {
			return nil, err
		}
	}
	c, owner := &cursor{field: fieldOf(p)}, rand.Text()
	reply, err := o.client.Eval(ctx, claimScript, []string{o.key}, c.field, owner, id, offset).StringSlice()
	if err == nil && len(reply) != 3 {
		err = errReply
	}
	if err == nil {
		c.next, err = strconv.ParseInt(reply[0], 10, 64)
	}
	if err != nil {
		return nil, fmt.Errorf("take the offset %s in %s: %w", c.field, o.key, err)
	}
	if c.owner = " " + owner + " " + reply[1]; reply[2] == "true" {
		o.task.Log.Warn("the topic was deleted and recreated: its offset in Redis is discarded", "topic", p.Topic, "partition", p.Number)
	}
	return c, nil
}

// Resume fences the former owners of partitions, and returns their offsets.
func (o *offsetStore) Resume(ctx context.Context, gained []connect.Partition) (map[connect.Partition]int64, error) {
	offsets := map[connect.Partition]int64{}
	for _, p := range gained {
		c, err := o.claim(ctx, p, "")
		if err != nil {
			return nil, err
		}
		if o.cursors[p] = c; c.next >= 0 {
			offsets[p] = c.next
		}
	}
	return offsets, nil
}

// Move sets offsets.
func (o *offsetStore) Move(ctx context.Context, offsets map[connect.Partition]int64) error {
	for p, offset := range offsets {
		if _, err := o.claim(ctx, p, strconv.FormatInt(offset, 10)); err != nil {
			return err
		}
	}
	return nil
}

// runScript runs commands and saves the offsets. It returns the number of commands that succeeded, and the error of the
// command that failed, if any. Its arguments are:
//
//   - the number of cursors;
//   - for each cursor, its field, offset and owner;
//   - for each command, its argument count, the number of the cursor that it advances (or 0), that cursor's new offset,
//     and the command's arguments.
//
// Redis has no rollback, so the offsets must be saved even if a command fails. The script therefore begins by saving
// them unchanged, as a test: if ACLs or a lack of memory forbid that write, no command has run yet. After a script's
// first write, Redis no longer rejects its commands for lack of memory.
const runScript = `
local cursors, at = tonumber(ARGV[1]), {}
for c = 1, cursors do
	at[c] = ARGV[3*c]
	if redis.call('HGET', KEYS[1], ARGV[3*c-1]) ~= at[c] .. ARGV[3*c+1] then
		return redis.error_reply('FENCED another task has taken ' .. ARGV[3*c-1] .. ' over, or Redis has lost its offset')
	end
end
local function save()
	for c = 1, cursors do redis.call('HSET', KEYS[1], ARGV[3*c-1], at[c] .. ARGV[3*c+1]) end
end
save()
local i, last, done, failure = 3*cursors + 2, #ARGV, 0, ''
while i <= last do
	local n = tonumber(ARGV[i])
	if n > 0 then
		local reply = redis.pcall(unpack(ARGV, i+3, i+2+n))
		if type(reply) == 'table' and reply.err then
			failure = reply.err
			break
		end
	end
	at[tonumber(ARGV[i+1])] = ARGV[i+2]
	i, done = i+3+n, done+1
end
save()
return {tostring(done), failure}`

// maxArguments limits the arguments of one command. It is somewhat below the number of values that Lua can unpack.
const maxArguments = 7000

var errReply = errors.New("the reply has an unknown form")

// run runs commands in order, and rejects the records whose Redis key has the wrong type.
func (o *offsetStore) run(ctx context.Context, commands []command) error {
	for len(commands) > 0 {
		done, failure, err := o.eval(ctx, commands)
		if err != nil {
			return fmt.Errorf("write to Redis: %w", err)
		}
		if commands = commands[done:]; len(commands) == 0 {
			break
		}
		failed := commands[0]
		cause := fmt.Errorf("%s %.200q: %s", failed.args[0], failed.args[1], failure)
		if !strings.HasPrefix(failure, "WRONGTYPE") {
			return cause
		}
		if err := o.task.Reject(*failed.record, cause); err != nil {
			return err
		}
		for i := 0; i < len(commands) && commands[i].record == failed.record; i++ {
			commands[i].args = nil
		}
	}
	return nil
}

func (o *offsetStore) eval(ctx context.Context, commands []command) (done int, failure string, err error) {
	var used []*cursor
	head, body := []any{nil}, make([]any, 0, 7*len(commands))
	for _, c := range commands {
		from := o.cursors[c.record.Origin()]
		slot := slices.Index(used, from) + 1
		if slot == 0 {
			used, head = append(used, from), append(head, from.field, from.next, from.owner)
			slot = len(used)
		}
		if !c.movesOffset {
			slot = 0
		}
		body = append(append(body, len(c.args), slot, c.record.Offset+1), c.args...)
	}
	head[0] = len(used)
	reply, err := o.client.Eval(ctx, runScript, []string{o.key}, append(head, body...)...).StringSlice()
	if err != nil {
		return 0, "", err
	}
	if len(reply) != 2 {
		return 0, "", errReply
	}
	if done, err = strconv.Atoi(reply[0]); err != nil || done < 0 || done > len(commands) {
		return 0, "", errReply
	}
	for _, c := range commands[:done] {
		if c.movesOffset {
			o.cursors[c.record.Origin()].next = c.record.Offset + 1
		}
	}
	return done, reply[1], nil
}
