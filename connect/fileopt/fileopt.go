// SPDX-License-Identifier: Apache-2.0

// Package fileopt declares the options that the file and S3 connectors share. Packages connect/file and connect/s3 have
// aliases of these types, so programs rarely import this package.
package fileopt

import "time"

// Reading holds the options for parsing files. Sources embed it.
type Reading struct {
	// Key names the columns or fields that form the record key, a JSON object. Default: no key.
	Key []string `connect:"key" doc:"The columns or fields that make the key, a JSON object."`
	// Encoding is the character set. A byte-order mark overrides it. Default: UTF-8.
	Encoding string `connect:"encoding" doc:"The character set, such as windows-1252. Default: UTF-8, or as given by a byte-order mark."`
	// Replaced says what to do if a file was replaced by one that may repeat records already sent. Default: "stop".
	Replaced string `connect:"replaced.files" default:"stop" oneof:"stop,resume,restart" doc:"For a replaced file that may repeat records already sent: stop with an error, resume after the sent text if it is still there, or restart."`
	// BlankLines makes the format "lines" send blank lines instead of skipping them. Default: false.
	BlankLines bool `connect:"lines.keep.blank" doc:"Send blank lines too, in the format lines."`
	// Separator is the CSV separator: one character, or "tab". Default: detected from the file.
	Separator string `connect:"csv.separator" doc:"One character, or tab. Default: the comma, semicolon, tab or bar that fits."`
	// HeaderLine is the line with the column names, counted from 1. Default: the first line below any title.
	HeaderLine int `connect:"csv.header.line" doc:"The line of the column names, from 1. Default: the first below any title."`
	// Columns names the columns of files without a header. Default: the names in the header.
	Columns []string `connect:"csv.columns" doc:"The column names of files that have none."`
	// Text lists the columns that stay text even if they look like numbers; "*" means all. Default: none.
	Text []string `connect:"csv.text" doc:"Columns that stay text even if they look like numbers, or * for all."`
	// Null lists the cell values that mean null. Default: only empty cells are null.
	Null []string `connect:"csv.null" doc:"Cells that mean null, besides empty ones."`
	// Decimal is the decimal mark. Setting it also allows thousands separators. Default: detected from the file.
	Decimal string `connect:"csv.decimal" oneof:"point,comma" doc:"The decimal mark. With it, numbers may have thousands separators."`
	// QuotedNumbers reads quoted cells as numbers and booleans too. Default: false.
	QuotedNumbers bool `connect:"csv.quoted.numbers" doc:"Read cells in quotes as numbers and booleans too, for files that quote every cell."`
	// Repeats says what to do with a row that equals the header, if all columns are text. Default: report an error.
	Repeats string `connect:"csv.header.repeats" oneof:"skip,keep" doc:"How to handle a row that equals the header, if all columns are text. Default: an error."`
	// ShortRows pads rows that have too few cells with nulls. Default: false.
	ShortRows bool `connect:"csv.short.rows" doc:"Fill rows that have too few cells with nulls."`
}

// Layout holds the options of a sink that fills a directory or bucket with immutable files. Sinks embed it.
type Layout struct {
	// Compression is the codec. JSON lines allow only "none" and "gzip". Default: "none", or "snappy" for Parquet.
	Compression string `connect:"compression" alias:"s3.compression.type,parquet.codec" oneof:"none,gzip,snappy,zstd" doc:"For JSON lines none or gzip. Default: none for JSON lines, snappy for Parquet."`
	// Folders chooses the subdirectories of each topic: by partition or by record timestamp. Default: "partition".
	Folders string `connect:"folders" default:"partition" oneof:"partition,month,day,hour" doc:"The subdirectories of each topic: by partition, or by the records' timestamps in UTC."`
	// Metadata adds the key, partition, offset and timestamp to each row, and writes tombstones. Default: false.
	Metadata bool `connect:"metadata" doc:"Add __key, __partition, __offset and __timestamp to each row, and write tombstones too."`
	// Bytes is the size at which a file is closed, measured as uncompressed JSON. Default: 64 MiB.
	Bytes int `connect:"rotate.bytes" default:"67108864" doc:"Close a file at this many bytes of JSON, before compression."`
	// Records is the number of records at which a file is closed. Default: no limit.
	Records int `connect:"rotate.records" alias:"flush.size" doc:"Close a file at this many records."`
	// Interval is how often all open files are closed. Default: 1 minute.
	Interval time.Duration `connect:"rotate.interval.ms" alias:"rotate.schedule.interval.ms" default:"1m" doc:"Close all open files at this interval."`
	// Buffer is the number of bytes that a task may hold before it closes its largest files. Default: 256 MiB.
	Buffer int `connect:"buffer.bytes" default:"268435456" doc:"When a task buffers this many bytes, it closes its largest files."`
}
