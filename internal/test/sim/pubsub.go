package sim

import (
	"slices"
	"strings"

	words "github.com/redlock-go/redlock/internal/wire"
)

// miniredis would publish messages in random order, with a goroutine for each subscriber. So we
// publish them here.

// subscribe is SUBSCRIBE. node.mu is held, as below.
func (s *session) subscribe(channels []string) {
	for _, channel := range channels {
		s.channels = append(s.channels, channel)
		s.node.subscribers[channel] = append(s.node.subscribers[channel], s)
		s.reply(valueOf([]any{"subscribe", channel, int64(len(s.channels))}))
	}
}

func (s *session) unsubscribe() {
	for _, channel := range s.channels {
		left := slices.DeleteFunc(s.node.subscribers[channel], func(t *session) bool { return t == s })
		s.node.subscribers[channel] = left
		if len(left) == 0 {
			delete(s.node.subscribers, channel)
		}
	}
	s.channels = nil
}

// wakeUp is a message from a node to a client. It may get lost.
type wakeUp struct {
	client int
	list   string // that the client was taken from
	second bool   // it is only told to try when the promise to the first waiter ends
}

// publish is PUBLISH. A client that went away silently still counts as a subscriber.
func (n *node) publish(channel, text string) (subscribers int) {
	for _, s := range n.subscribers[channel] {
		s.reply(valueOf([]any{"message", channel, text}))
		s.mu.Lock()
		s.flush()
		s.mu.Unlock()
		n.published = append(n.published, wakeUp{s.conn.client, n.popped, strings.HasSuffix(text, words.ListSuffix)})
	}
	return len(n.subscribers[channel])
}
