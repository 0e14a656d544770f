// SPDX-License-Identifier: Apache-2.0

package admin

import (
	"slices"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/cmd/millrace/internal/cli"
)

// NewConfigs returns the command "millrace configs".
func NewConfigs(f *cli.Flags) *cobra.Command {
	cmd := cli.Group("configs", "Describe and alter configurations", newConfigsDescribe(f), newConfigsAlter(f))
	f.Add(cmd)
	return cmd
}

// resourceNames are the resource types that the first argument can name.
var resourceNames = []string{"topic", "broker", "broker-logger", "client-metrics", "group"}

var resourceTypes = []kmsg.ConfigResourceType{
	kmsg.ConfigResourceTypeTopic, kmsg.ConfigResourceTypeBroker, kmsg.ConfigResourceTypeBrokerLogger,
	kmsg.ConfigResourceTypeClientMetrics, kmsg.ConfigResourceTypeGroupConfig,
}

func resourceType(name string) (kmsg.ConfigResourceType, error) {
	if i := slices.Index(resourceNames, name); i >= 0 {
		return resourceTypes[i], nil
	}
	return 0, cli.Usagef("%q can't be configured: want topic, broker, broker-logger, client-metrics or group", name)
}

// unknownBroker is the text of kgo's error for a node id that is not in the metadata. kgo does not export the error.
const unknownBroker = "unknown broker"

// failedShard describes the failure of a request to one broker. It returns the name of what failed, and the error.
func failedShard(doing string, shard *kgo.ResponseShard) (string, error) {
	if shard.Err.Error() == unknownBroker {
		switch req := shard.Req.(type) {
		case *kmsg.DescribeConfigsRequest:
			return "broker " + req.Resources[0].ResourceName, errNotLive
		case *kmsg.IncrementalAlterConfigsRequest:
			return "broker " + req.Resources[0].ResourceName, errNotLive
		}
	}
	return doing, shard.Err
}

// completeResources returns the shell completion for a resource type, followed by names of that type.
func completeResources(f *cli.Flags) cli.Completion {
	return func(cmd *cobra.Command, args []string, toComplete string) ([]string, cobra.ShellCompDirective) {
		switch {
		case len(args) == 0:
			return resourceNames, cobra.ShellCompDirectiveNoFileComp
		case args[0] == "topic":
			return f.Topics()(cmd, args[1:], toComplete)
		case args[0] == "group":
			return f.Groups()(cmd, args[1:], toComplete)
		}
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
}
