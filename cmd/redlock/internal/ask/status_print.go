package ask

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/cmd/redlock/internal/cli"
	"github.com/redlock-go/redlock/internal/wire"
)

// viewsText is a table for people. Readers, waiters and details of single nodes stand below the line
// of their key.
func viewsText(views []view, allNodes bool) string {
	var text bytes.Buffer
	t := tabwriter.NewWriter(&text, 0, 0, 2, ' ', 0)
	numbered := slices.ContainsFunc(views, func(v view) bool { return v.permit > 0 })
	line := func(key, permit, rest string) {
		if numbered {
			key += "\t" + permit
		}
		_, _ = fmt.Fprintln(t, key+"\t"+rest)
	}
	line("KEY", "PERMIT", "HELD\tTTL\tNODES\tFENCE\tAGE\tTOKEN")
	for _, v := range views {
		line(cli.Printable(v.state.Key), strconv.Itoa(v.permit), v.row())
	}
	_ = t.Flush() // a Buffer takes every write
	lines := slices.Collect(strings.Lines(text.String()))
	var out strings.Builder
	out.WriteString(lines[0])
	for i, v := range views {
		out.WriteString(lines[i+1])
		out.WriteString(readersText(v.state.Readers))
		out.WriteString(v.waitersText())
		for _, n := range v.state.Nodes {
			if allNodes || v.differs(n) {
				fmt.Fprintf(&out, "  %s: %s\n", n.Node, nodeText(v.state.Key, n))
			}
		}
	}
	return out.String()
}

// maxReaders is how many readers of a key a table shows.
const maxReaders = 20

func readersText(readers []redlock.Reader) string {
	var b strings.Builder
	for _, r := range readers[:min(len(readers), maxReaders)] {
		times := ttlText(r.TTL)
		if r.Age != 0 {
			times += ", age " + ageText(r.Age)
		}
		fmt.Fprintf(&b, "  reader %s for %s, token %s\n", cli.Printable(r.Owner), times, cli.Printable(r.Token))
	}
	if len(readers) > maxReaders {
		fmt.Fprintf(&b, "  and %d more, which --json lists\n", len(readers)-maxReaders)
	}
	return b.String()
}

func (v view) row() string {
	holders := 0
	for _, n := range v.state.Nodes {
		if v.state.Held && n.Token == v.state.Token {
			holders++
		}
	}
	return strings.Join([]string{
		v.held(),
		orDash(v.state.Held, ttlText(v.state.TTL)),
		orDash(v.state.Held, fmt.Sprintf("%d of %d", holders, len(v.state.Nodes))),
		orDash(v.state.Fence != 0, strconv.FormatInt(v.state.Fence, 10)),
		orDash(v.state.Age != 0, ageText(v.state.Age)),
		orDash(v.state.Held, v.token()),
	}, "\t")
}

func (v view) token() string {
	if v.state.Shared {
		return "(" + cli.CountReaders(v.state) + ")"
	}
	return cli.Printable(v.state.Token)
}

func (v view) held() string {
	switch {
	case v.err != nil:
		return "unknown"
	case len(v.dataNodes()) > len(v.state.Nodes)/2:
		return "may be data"
	case v.isFinished():
		return cli.Ended(v.state.TTL)
	case v.state.Held:
		return "yes"
	}
	return "no"
}

func ttlText(ttl time.Duration) string {
	if ttl < 0 {
		return "none"
	}
	if ttl > time.Minute {
		return ttl.Round(time.Second).String()
	}
	return fmt.Sprintf("%.1fs", ttl.Seconds())
}

func ageText(age time.Duration) string { return age.Truncate(time.Second).String() }

// differs reports whether a node has something else to say than the key as a whole.
func (v view) differs(n redlock.NodeState) bool {
	return n.Err != nil || n.Token != v.state.Token || cli.WhyData(v.state.Key, n) != ""
}

func nodeText(key string, n redlock.NodeState) string {
	switch why := cli.WhyData(key, n); {
	case n.Err != nil:
		return cli.PrintableLine(n.Err.Error())
	case n.Token == "" && n.TTL == 0:
		return "does not have it"
	case why != "":
		return fmt.Sprintf("holds %s for %s; that may be data, because %s", cli.Printable(n.Token), ttlText(n.TTL), why)
	case n.Token == wire.Readers:
		return "has readers for " + ttlText(n.TTL)
	case cli.IsFinished(n.Token, n.TTL):
		return fmt.Sprintf("%s with %s", cli.Ended(n.TTL), cli.Printable(n.Token))
	}
	return fmt.Sprintf("holds %s for %s", cli.Printable(n.Token), ttlText(n.TTL))
}

func orDash(told bool, text string) string {
	if told {
		return text
	}
	return "-"
}

// keyJSON is a key in the output of --json. Times are in milliseconds; ttl_ms is -1 for a key
// without expiry.
type keyJSON struct {
	Time   time.Time  `json:"time"`
	Key    string     `json:"key"`
	Held   *bool      `json:"held"` // null: too few nodes answered to tell
	Token  string     `json:"token,omitempty"`
	Owner  string     `json:"owner,omitempty"`
	TTL    *int64     `json:"ttl_ms,omitempty"`
	Age    int64      `json:"age_ms,omitempty"`
	Fence  int64      `json:"fence,omitempty"`
	Quorum int        `json:"quorum"` // so many nodes have to agree
	Nodes  []nodeJSON `json:"nodes"`
	Error  string     `json:"error,omitempty"`

	MayBeData bool `json:"may_be_data"` // on any node, and for any permit

	Holders []holderJSON `json:"holders"`
	finishedJSON

	Shared  bool         `json:"shared"` // readers hold the key; among Holders they are permit 0
	Readers []readerJSON `json:"readers"`

	ReadersIncomplete bool `json:"readers_incomplete,omitempty"`

	Waiting *waiters `json:"waiting"` // null: the nodes do not tell
}

type readerJSON struct {
	Token string `json:"token"`
	Owner string `json:"owner"`
	TTL   int64  `json:"ttl_ms"`
	Age   int64  `json:"age_ms,omitempty"`
}

// finishedJSON marks a key that only a minimum hold keeps.
type finishedJSON struct {
	Finished  bool      `json:"finished"`
	KeptUntil time.Time `json:"kept_until,omitzero"`
}

func (v view) finishedJSON() finishedJSON {
	if !v.isFinished() {
		return finishedJSON{}
	}
	return finishedJSON{Finished: true, KeptUntil: time.Now().Add(v.state.TTL).Truncate(time.Millisecond)}
}

type holderJSON struct {
	Permit int    `json:"permit"`
	Token  string `json:"token"`
	Owner  string `json:"owner,omitempty"`
	TTL    int64  `json:"ttl_ms"`
	Age    int64  `json:"age_ms,omitempty"`
	Fence  int64  `json:"fence,omitempty"`
	finishedJSON
}

type nodeJSON struct {
	Node  string `json:"node"`
	Token string `json:"token,omitempty"`
	TTL   *int64 `json:"ttl_ms,omitempty"`
	Error string `json:"error,omitempty"`
}

func (s *status) documents(views []permits) []keyJSON {
	now := time.Now().Truncate(time.Millisecond)
	keys := make([]keyJSON, len(views))
	for i, p := range views {
		v := p.summary()
		state := v.state
		k := keyJSON{Key: state.Key, Token: state.Token, Owner: state.Owner, Fence: state.Fence, Holders: holdersJSON(p)}
		k.Shared, k.Readers = p[0].state.Shared, readersJSON(p[0].state.Readers)
		k.ReadersIncomplete = cli.MayLackReaders(p[0].state)
		k.MayBeData = slices.ContainsFunc(p, func(v view) bool { return len(v.dataNodes()) > 0 })
		k.Quorum, k.Time = len(s.settings.Nodes)/2+1, now
		k.Waiting = p[0].waiting
		if v.err != nil {
			k.Error = v.err.Error()
		} else {
			k.Held = &state.Held
		}
		if state.Held {
			k.TTL, k.Age = millis(state.TTL), state.Age.Milliseconds()
			k.finishedJSON = v.finishedJSON()
		}
		for _, n := range state.Nodes {
			k.Nodes = append(k.Nodes, nodeStateJSON(n))
		}
		keys[i] = k
	}
	return keys
}

func holdersJSON(p permits) []holderJSON {
	holders := []holderJSON{}
	for _, v := range p {
		if s := v.state; s.Held {
			holders = append(holders, holderJSON{
				v.permit, s.Token, s.Owner, *millis(s.TTL), s.Age.Milliseconds(), s.Fence, v.finishedJSON(),
			})
		}
	}
	return holders
}

func readersJSON(readers []redlock.Reader) []readerJSON {
	list := make([]readerJSON, len(readers))
	for i, r := range readers {
		list[i] = readerJSON{r.Token, r.Owner, *millis(r.TTL), r.Age.Milliseconds()}
	}
	return list
}

func nodeStateJSON(n redlock.NodeState) nodeJSON {
	j := nodeJSON{Node: n.Node, Token: n.Token}
	if n.Token != "" || n.TTL != 0 {
		j.TTL = millis(n.TTL)
	}
	if n.Err != nil {
		j.Error = n.Err.Error()
	}
	return j
}

// millis rounds down; a key without expiry stays -1.
func millis(d time.Duration) *int64 {
	ms := d.Milliseconds()
	if d < 0 {
		ms = -1
	}
	return &ms
}

// writeJSON prints a document for programs.
func writeJSON(w io.Writer, document any) error {
	encoder := json.NewEncoder(w)
	encoder.SetEscapeHTML(false)
	encoder.SetIndent("", "  ")
	return encoder.Encode(document)
}
