// SPDX-License-Identifier: Apache-2.0

package partitions

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"

	"github.com/millrace/millrace/cmd/millrace/internal/cli"
)

const fileExample = `{"version":1,"partitions":[{"topic":"orders","partition":0,"replicas":[1,2,3]}]}`

// readTargets reads a file in the format of kafka-reassign-partitions --reassignment-json-file. The path "-" is stdin.
func readTargets(path string, stdin io.Reader) ([]target, error) {
	if path == "-" {
		return decodeTargets(stdin)
	}
	file, err := os.Open(path)
	if err != nil {
		return nil, errors.Unwrap(err) // the caller names the path
	}
	defer file.Close()
	return decodeTargets(file)
}

func decodeTargets(r io.Reader) (all []target, err error) {
	var plan struct {
		Version    *int `json:"version"`
		Partitions []struct {
			Topic     string   `json:"topic"`
			Partition *int32   `json:"partition"`
			Replicas  []int32  `json:"replicas"`
			LogDirs   []string `json:"log_dirs"`
		} `json:"partitions"`
	}
	decoder := json.NewDecoder(cli.Text(r))
	switch err := decoder.Decode(&plan); {
	case err != nil:
		return nil, fmt.Errorf("%w; want %s", err, fileExample)
	case decoder.More():
		return nil, errors.New("it has more than one JSON value")
	case plan.Version != nil && *plan.Version != 1:
		return nil, fmt.Errorf("version %d is not known, only 1", *plan.Version)
	case len(plan.Partitions) == 0:
		return nil, fmt.Errorf("it names no partition; want %s", fileExample)
	}
	seen := make(map[selector]bool)
	for i, p := range plan.Partitions {
		if p.Topic == "" || p.Partition == nil || *p.Partition < 0 {
			return nil, fmt.Errorf(`entry %d needs a "topic" and a "partition" of 0 or more`, i+1)
		}
		t := target{selector{p.Topic, *p.Partition}, p.Replicas}
		err := checkReplicas(p.Replicas)
		if seen[t.selector] {
			err = errors.New("the partition is listed twice")
		} else if slices.ContainsFunc(p.LogDirs, func(dir string) bool { return dir != "any" }) {
			err = errors.New(`"log_dirs" can only be "any": this command does not move replicas between the disks of a broker`)
		}
		if err != nil {
			return nil, fmt.Errorf("%s: %w", name(t.topic, t.partition), err)
		}
		seen[t.selector], all = true, append(all, t)
	}
	return all, nil
}
