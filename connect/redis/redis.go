// SPDX-License-Identifier: Apache-2.0

// Package redis connects topics with Redis. [Sink] writes strings, hashes, streams and lists, and [Source] reads
// streams. Each record takes effect exactly once. Redis Cluster is not supported.
//
// docs/guide/connectors/redis.md is the manual.
package redis

import (
	"cmp"
	"errors"
	"net/url"
	"strings"
	"time"

	goredis "github.com/redis/go-redis/v9"

	"github.com/millrace/millrace/connect"
)

// Plugins returns the source and the sink "redis".
func Plugins() connect.Plugins {
	return connect.Plugins{
		{Name: "redis", Doc: "Reads Redis Streams, exactly once.", Value: Source{}},
		{Name: "redis", Doc: "Writes strings, hashes, streams or lists to Redis, exactly once.", Value: Sink{}},
	}
}

const timeout = time.Minute

// clientOptions returns the options of a task's client. Its errors never quote the URL.
func clientOptions(address, password string) (*goredis.Options, error) {
	u, err := url.Parse(address)
	if err != nil || u.Scheme != "unix" && strings.Contains(u.Path+u.RawQuery+u.Fragment, "@") {
		return nil, errors.New("url: it is not a URL: write special characters of a password as %XX, or use the option password")
	}
	if u.Scheme != "redis" && u.Scheme != "rediss" && u.Scheme != "unix" || u.Opaque != "" {
		return nil, errors.New("url: it must begin with redis://, rediss:// or unix://")
	}
	o, err := goredis.ParseURL(address)
	if err != nil {
		return nil, errors.New("url: " + strings.TrimPrefix(err.Error(), "redis: "))
	}
	o.Password = cmp.Or(password, o.Password)
	o.ReadTimeout = cmp.Or(o.ReadTimeout, timeout)
	// In version 2, replies are arrays instead of maps, so the fields of a stream entry keep their order.
	o.Protocol = 2
	o.MaxRetries, o.DialerRetries = -1, 1 // no retries: the worker restarts the task, which rereads its offsets
	o.DisableIdentity, o.ContextTimeoutEnabled = true, true
	return o, nil
}

func newClient(address, password string) (*goredis.Client, error) {
	o, err := clientOptions(address, password)
	if err != nil {
		return nil, err
	}
	return goredis.NewClient(o), nil
}
