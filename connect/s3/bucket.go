// SPDX-License-Identifier: Apache-2.0

// Package s3 connects topics with S3-compatible object storage.
//
// [Sink] writes each record exactly once, to objects of Parquet or JSON lines. [Source] reads each object under a
// prefix exactly once.
//
// docs/guide/connectors/s3.md is the manual.
package s3

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strings"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/minio/minio-go/v7/pkg/s3utils"

	"github.com/millrace/millrace/connect"
)

// Plugins returns the connectors named "s3".
func Plugins() connect.Plugins {
	return connect.Plugins{
		{Name: "s3", Doc: "Reads objects of lines, CSV, JSON or Parquet from S3-compatible storage.", Value: Source{}},
		{Name: "s3", Doc: "Writes Parquet or JSON lines to S3-compatible storage, exactly once.", Value: Sink{}},
	}
}

// A Location holds the address of the objects and the credentials to access them.
type Location struct {
	Bucket       string `connect:"bucket,required" alias:"s3.bucket.name" doc:"The bucket, which must exist."`
	Prefix       string `connect:"prefix" alias:"topics.dir" doc:"The prefix of the object names."`
	Endpoint     string `connect:"endpoint" alias:"store.url" doc:"The server's URL. Default: AWS_ENDPOINT_URL_S3, AWS_ENDPOINT_URL, or Amazon S3."`
	Region       string `connect:"region" alias:"s3.region" doc:"The bucket's region. Default: AWS_REGION, or the region that the server reports."`
	Addressing   string `connect:"addressing" default:"auto" oneof:"auto,path,host" doc:"Whether the bucket is a part of the path or of the host's name."`
	Credentials  string `connect:"credentials" default:"keys" oneof:"keys,role,none" doc:"keys: from the options, the environment or AWS's credentials file; role: of the instance, container or pod; none: a public bucket."`
	AccessKey    string `connect:"access.key" alias:"aws.access.key.id" doc:"The ID of the key."`
	SecretKey    string `connect:"secret.key,secret" alias:"aws.secret.access.key" doc:"The secret of the key."`
	SessionToken string `connect:"session.token,secret" doc:"The token of a temporary key."`
}

func (l Location) check() error {
	var errs []error
	if err := s3utils.CheckValidBucketName(l.Bucket); err != nil {
		errs = append(errs, fmt.Errorf("bucket: %q is not a valid bucket name (a path in it belongs in prefix): %w", l.Bucket, err))
	}
	if l.Endpoint != "" {
		_, err := parseEndpoint(l.Endpoint)
		errs = append(errs, err)
	}
	if strings.Contains(l.Prefix, "//") || slices.ContainsFunc(strings.Split(l.Prefix, "/"), dots) {
		errs = append(errs, fmt.Errorf(`prefix: %q has an empty path element, "." or ".."`, l.Prefix))
	}
	if (l.AccessKey == "") != (l.SecretKey == "") {
		errs = append(errs, errors.New("access.key and secret.key: set both or neither"))
	}
	return errors.Join(errs...)
}

func dots(name string) bool { return name == "." || name == ".." }

// parseEndpoint parses the option "endpoint". Its error does not quote the text, which may hold a password.
func parseEndpoint(text string) (*url.URL, error) {
	if !strings.Contains(text, "://") {
		text = "https://" + text
	}
	u, err := url.Parse(text)
	if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Host == "" || u.User != nil || strings.Trim(u.Path, "/") != "" {
		return nil, errors.New("endpoint: it must be like https://host or http://host:9000, without a bucket, a path or a user")
	}
	return u, nil
}

// A bucket is a client for the bucket and prefix of a [Location].
type bucket struct {
	client    *minio.Client
	transport *http.Transport
	name      string
	prefix    string
}

func (l Location) connect() (*bucket, error) {
	endpoint, err := parseEndpoint(cmp.Or(l.Endpoint, os.Getenv("AWS_ENDPOINT_URL_S3"), os.Getenv("AWS_ENDPOINT_URL"), "s3.amazonaws.com"))
	if err != nil {
		return nil, err
	}
	o := minio.Options{
		Secure: endpoint.Scheme == "https", Region: cmp.Or(l.Region, os.Getenv("AWS_REGION"), os.Getenv("AWS_DEFAULT_REGION")),
		BucketLookup: map[string]minio.BucketLookupType{"path": minio.BucketLookupPath, "host": minio.BucketLookupDNS}[l.Addressing],
		MaxRetries:   4, // after that the worker restarts the task
	}
	if o.Creds, err = l.credentials(); err != nil {
		return nil, err
	}
	b := &bucket{name: l.Bucket, prefix: strings.TrimPrefix(l.Prefix, "/")}
	if b.transport, err = minio.DefaultTransport(o.Secure); err != nil {
		return nil, err
	}
	o.Transport = b.transport
	if b.client, err = minio.New(endpoint.Host, &o); err != nil {
		return nil, fmt.Errorf("endpoint: %w", err)
	}
	return b, nil
}

func (l Location) credentials() (*credentials.Credentials, error) {
	switch {
	case l.AccessKey != "":
		return credentials.NewStaticV4(l.AccessKey, l.SecretKey, l.SessionToken), nil
	case l.Credentials == "role":
		return credentials.NewIAM(""), nil
	case l.Credentials == "none":
		return credentials.NewStaticV4("", "", ""), nil
	}
	found := credentials.NewChainCredentials([]credentials.Provider{&credentials.EnvAWS{}, &credentials.EnvMinio{}, &credentials.FileAWSCredentials{}})
	if key, err := found.GetWithContext(nil); err != nil || key.AccessKeyID == "" {
		return nil, errors.New("there are no credentials: set access.key and secret.key, or AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or credentials=role")
	}
	return found, nil
}

func (b *bucket) close() { b.transport.CloseIdleConnections() }

func (b *bucket) url(key string) string { return "s3://" + b.name + "/" + key }

// failure wraps err with the operation and the object's URL. It returns nil if err is nil.
func (b *bucket) failure(verb, key string, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%s %s: %w", verb, b.url(key), err)
}

func hasCode(err error, codes ...string) bool {
	response, ok := errors.AsType[minio.ErrorResponse](err)
	return ok && slices.Contains(codes, response.Code)
}

// put writes an object and returns its ETag. It uses a single request, because a multipart upload would leave parts
// behind after a crash.
func (b *bucket) put(ctx context.Context, key string, content []byte, o minio.PutObjectOptions) (string, error) {
	o.DisableMultipart, o.SendContentMd5, o.DisableContentSha256 = true, true, true
	info, err := b.client.PutObject(ctx, b.name, key, bytes.NewReader(content), int64(len(content)), o)
	return info.ETag, b.failure("write", key, err)
}

// list calls the function visit for each object under prefix, in name order.
func (b *bucket) list(ctx context.Context, prefix string, visit func(minio.ObjectInfo) error) error {
	for info := range b.client.ListObjectsIter(ctx, b.name, minio.ListObjectsOptions{Prefix: prefix, Recursive: true}) {
		if info.Err != nil {
			return b.failure("list", prefix, info.Err)
		}
		if err := visit(info); err != nil {
			return err
		}
	}
	return ctx.Err()
}
