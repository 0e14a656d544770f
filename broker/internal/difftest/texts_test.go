// SPDX-License-Identifier: Apache-2.0

package difftest

import (
	"reflect"
	"regexp"
	"strconv"
)

// ownWords are the codes whose texts are this broker's own: those of refused rights say more than Kafka's, and
// the others come from Go's parsers.
var ownWords = regexp.MustCompile(`AUTH|CORRUPT_MESSAGE|INVALID_REGULAR_EXPRESSION`)

// ownWordsIn are the requests whose texts are all this broker's own.
var ownWordsIn = regexp.MustCompile(`Quotas|ACLs|SCRAM|SASL|Share|Streams`)

// volatile are the parts of texts that are not compared, each with what stays of it.
var volatile = []struct {
	part *regexp.Regexp
	rest string
}{
	{regexp.MustCompile(`\b1\d{12}\b`), "<time>"},
	{regexp.MustCompile(`([Mm]ember) ([\w-]{22}|[0-9a-f-]{36}) `), "$1 <id> "},
	{regexp.MustCompile(` DefaultRecord\(.*\)`), ""},
	{regexp.MustCompile(`(have been rejected due to [^,]*).*`), "$1"}, // each node goes on with the records in its own way
}

// wordsSuffix is appended to the path of the text of an error for its words. They are compared if both nodes have any.
const wordsSuffix = "Words"

// noteWords records the words of the text of an error in parent.
func noteWords(fields map[string]string, path, text string, parent reflect.Value) {
	if code := parent.FieldByName("ErrorCode"); text == "" || code.IsValid() && ownWords.MatchString(errorName(int16(code.Int()))) {
		return
	}
	for _, v := range volatile {
		text = v.part.ReplaceAllString(text, v.rest)
	}
	fields[path+wordsSuffix] = strconv.Quote(text)
}
