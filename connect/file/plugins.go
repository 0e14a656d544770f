// SPDX-License-Identifier: Apache-2.0

package file

import (
	"context"

	"github.com/millrace/millrace/connect"
	"github.com/millrace/millrace/internal/encoding/formats"
)

// Plugins returns the "file" source and sink, and the "filestream" connectors, which are compatible with Kafka
// Connect's.
func Plugins() connect.Plugins { return PluginsWith(nil) }

// PluginsWith is like [Plugins], with a sink that can write Parquet.
func PluginsWith(parquet Parquet) connect.Plugins {
	const java = "org.apache.kafka.connect.file."
	return connect.Plugins{
		{Name: "file", Doc: "Reads files of lines, CSV or JSON.", Value: Source{}},
		{Name: "file", Doc: "Writes a file of lines, CSV or JSON lines, or a directory of Parquet files, exactly once.", Value: Sink{Parquet: parquet}},
		{
			Name: "filestream", Aliases: []string{java + "FileStreamSourceConnector", "FileStreamSource"},
			Doc: "Follows the lines of a file, as Kafka Connect's FileStreamSource does.", Value: streamSource{},
		},
		{
			Name: "filestream", Aliases: []string{java + "FileStreamSinkConnector", "FileStreamSink"},
			Doc: "Appends lines to a file, as Kafka Connect's FileStreamSink does.", Value: streamSink{},
		},
	}
}

type streamSource struct {
	File     string `connect:"file,required" doc:"The file to follow."`
	Encoding string `connect:"encoding" doc:"The character set, such as windows-1252. Default: UTF-8, or as given by a byte-order mark."`
	Replaced string `connect:"replaced.files" default:"stop" oneof:"stop,resume,restart" doc:"As for the file source."`
	Batch    int    `connect:"batch.size" doc:"Has no effect."`
}

// MaxTasks is 1, as in Kafka Connect.
func (streamSource) MaxTasks() int { return 1 }

// Follows implements [connect.Follower].
func (streamSource) Follows() bool { return true }

// Read implements [connect.SourceConnector].
func (s streamSource) Read(ctx context.Context, task *connect.Task, out connect.Output) error {
	source, err := connect.Complete(Source{Path: s.File, Format: formats.Lines, Reading: Reading{Encoding: s.Encoding, Replaced: s.Replaced, BlankLines: true}, Follow: true})
	if err != nil {
		return err
	}
	return source.Read(ctx, task, out)
}

type streamSink struct {
	File string `connect:"file,required" doc:"The file to append to."`
}

// Open implements [connect.SinkConnector].
func (s streamSink) Open(ctx context.Context, task *connect.Task) (connect.Writer, error) {
	return Sink{Path: s.File, Format: formats.Lines}.Open(ctx, task)
}
