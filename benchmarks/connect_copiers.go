// SPDX-License-Identifier: Apache-2.0

package main

import (
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/millrace/millrace/benchmarks/internal/rig"
	"github.com/millrace/millrace/internal/testkit/kafkanode"
)

// connectVersion must match the version in peers/connect/pom.xml.
const connectVersion = "4.3.2"

// A copier is a program that copies records until it is stopped.
type copier struct {
	name    string
	part    string
	peer    bool
	prefix  string // of the names of the topics that it writes
	command func(*bench, *copierSetup) (argv []string, _ error)
}

// side returns the name by which -sides selects the copier.
func (c copier) side() string {
	if c.peer {
		return "connect"
	}
	return "millrace"
}

func copiers() []copier {
	ourMirror := func(flags ...string) func(*bench, *copierSetup) ([]string, error) {
		return func(b *bench, s *copierSetup) ([]string, error) {
			return append([]string{filepath.Join(b.bin, "millrace"), "mirror", "--from", "west=" + s.from, "--to", "east=" + s.to}, flags...), nil
		}
	}
	return []copier{
		{name: "millrace mirror", part: mirrorPart, prefix: "west.", command: ourMirror()},
		{name: "millrace mirror --identity", part: mirrorPart, command: ourMirror("--identity")},
		{name: "MirrorMaker 2", part: mirrorPart, peer: true, prefix: "west.", command: (*bench).mirrorMaker},
		{name: "millrace connect source file", part: filePart, command: func(b *bench, s *copierSetup) ([]string, error) {
			return []string{
				filepath.Join(b.bin, "millrace"), "connect", "source", "file", "--brokers", s.to,
				"path=" + s.file, "topic=" + linesTopic, "format=lines", "follow=true",
			}, nil
		}},
		{name: "FileStreamSourceConnector", part: filePart, peer: true, command: (*bench).fileStreamSource},
	}
}

var (
	// connectJVM are the options of Kafka Connect's start scripts.
	connectJVM = slices.Concat([]string{"-Xms256M", "-Xmx2G"}, rig.KafkaJVM[2:])
	// largeBatches are set for Kafka Connect's producers, whose default batches of 16 KiB would cost them more.
	largeBatches = []string{"producer.batch.size=524288", "producer.linger.ms=100"}
)

func (b *bench) mirrorMaker(s *copierSetup) ([]string, error) {
	lines := []string{"clusters=west,east", "west.bootstrap.servers=" + s.from, "east.bootstrap.servers=" + s.to, "west->east.enabled=true"}
	for _, topics := range []string{"", "checkpoints.topic.", "heartbeats.topic.", "offset-syncs.topic.", "offset.storage.", "status.storage.", "config.storage."} {
		lines = append(lines, topics+"replication.factor=1")
	}
	for _, line := range append(slices.Clone(largeBatches), "plugin.discovery=service_load") {
		lines = append(lines, "west."+line, "east."+line)
	}
	return b.kafkaConnect(s, "org.apache.kafka.connect.mirror.MirrorMaker", lines)
}

func (b *bench) fileStreamSource(s *copierSetup) ([]string, error) {
	const text = "org.apache.kafka.connect.storage.StringConverter"
	worker := append([]string{
		"bootstrap.servers=" + s.to, "key.converter=" + text, "value.converter=" + text, "plugin.discovery=service_load",
		"offset.storage.file.filename=" + filepath.Join(s.dir, "offsets"), "listeners=http://127.0.0.1:0",
	}, largeBatches...)
	connector := []string{"name=lines", "connector.class=FileStreamSource", "file=" + s.file, "topic=" + linesTopic}
	return b.kafkaConnect(s, "org.apache.kafka.connect.cli.ConnectStandalone", worker, connector)
}

// kafkaConnect writes the properties files and returns the command that runs a Java class with them.
func (b *bench) kafkaConnect(s *copierSetup, class string, files ...[]string) ([]string, error) {
	argv := append([]string{"java"}, kafkanode.CommandLine(connectJVM, filepath.Join(b.dir, "log4j2.yaml"), b.connectJars, class)...)
	for i, lines := range files {
		file := filepath.Join(s.dir, string(rune('a'+i))+".properties")
		if err := os.WriteFile(file, []byte(strings.Join(lines, "\n")+"\n"), 0o644); err != nil {
			return nil, err
		}
		argv = append(argv, file)
	}
	return argv, nil
}
