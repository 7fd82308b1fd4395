package gossip

import (
	"encoding/binary"
	"errors"
	"fmt"
)

// The first byte of every message of this package. A numbered message is accepted once, by the node
// that it was sent to. Nodes of earlier releases send and read plain ones only.
const (
	plainFrame    = 1
	numberedFrame = 2
)

const (
	// frameHead is the length of version, kind and author.
	frameHead = 1 + 1 + 8
	// numberedHead is the length of what follows them in a numbered message.
	numberedHead = 8 + 8 + 8 + 8
)

// maxFrame bounds what is accepted. Deltas have about chunkSize; one record larger
// than that makes a larger delta.
const maxFrame = 16 << 20

// frameKind says what the body of a message is.
type frameKind uint8

// The kinds of messages. Their numbers are part of the protocol.
const (
	framePush    frameKind = 1 + iota // a delta that was not asked for
	frameRepair                       // ask id, delta: a part of an answer
	frameEnd                          // ask id, number of parts, ready: the end of an answer
	frameAsk                          // ask id, digest: asks for what is missing in it
	frameAskBack                      // as frameAsk, from a node that was asked itself; the receiver does not ask back
	frameBusy                         // ask id: not answered now
	frameLease                        // what State.LeaseMessages returned
	frameRelay                        // author ids: peers that the sender cannot reach; the receiver exchanges digests with them
	frameKinds
)

// frameNames are the kinds in the metrics.
var frameNames = [frameKinds]string{"", "push", "repair", "end", "ask", "ask_back", "busy", "mail", "relay"}

// frame is one message.
type frame struct {
	kind   frameKind
	author uint64 // of the sender
	body   []byte

	// Of a numbered message:
	to     uint64 // author id of the receiver; 0 in a plain message
	number uint64 // no two messages of a sender have the same
	clock  int64  // the time that the sender's machine showed, in microseconds since 1970

	clusterID uint64 // 0 if the sender shows none
}

// encode returns the message as it is sent.
func (f frame) encode() []byte {
	b := make([]byte, 0, frameHead+numberedHead+len(f.body))
	b = append(b, plainFrame, byte(f.kind))
	b = binary.BigEndian.AppendUint64(b, f.author)
	if f.to != 0 {
		b[0] = numberedFrame
		b = binary.BigEndian.AppendUint64(b, f.to)
		b = binary.BigEndian.AppendUint64(b, f.number)
		b = binary.BigEndian.AppendUint64(b, uint64(f.clock))
		b = binary.BigEndian.AppendUint64(b, f.clusterID)
	}
	return append(b, f.body...)
}

// decodeFrame parses a message. The body is part of b.
func decodeFrame(b []byte) (frame, error) {
	switch {
	case len(b) < frameHead:
		return frame{}, errors.New("message: too short")
	case len(b) > maxFrame:
		return frame{}, errors.New("message: too long")
	case b[0] != plainFrame && b[0] != numberedFrame:
		return frame{}, fmt.Errorf("message: unsupported version %d", b[0])
	}
	f := frame{kind: frameKind(b[1]), author: binary.BigEndian.Uint64(b[2:]), body: b[frameHead:]}
	if b[0] == numberedFrame {
		if len(f.body) < numberedHead {
			return frame{}, errors.New("message: missing sequence number")
		}
		f.to, f.number = binary.BigEndian.Uint64(f.body), binary.BigEndian.Uint64(f.body[8:])
		f.clock, f.clusterID = int64(binary.BigEndian.Uint64(f.body[16:])), binary.BigEndian.Uint64(f.body[24:])
		f.body = f.body[numberedHead:]
		if f.to == 0 {
			return frame{}, errors.New("message: missing receiver")
		}
	}
	if f.author == 0 {
		return frame{}, errors.New("message: missing author")
	}
	if f.kind == 0 || f.kind >= frameKinds {
		return frame{}, fmt.Errorf("message: unknown kind %d", f.kind)
	}
	if f.hasID() && len(f.body) < 8 {
		return frame{}, errors.New("message: missing request id")
	}
	if f.kind == frameEnd && len(f.body) != endLen {
		return frame{}, errors.New("message: invalid trailer")
	}
	if f.kind == frameRelay && len(f.body)%8 != 0 {
		return frame{}, errors.New("message: invalid list of authors")
	}
	return f, nil
}

// hasID reports whether the body begins with the id of an ask.
func (f frame) hasID() bool {
	return f.kind >= frameRepair && f.kind <= frameBusy
}

// id splits a body into the id of the ask and the rest.
func (f frame) id() (id uint64, rest []byte) {
	return binary.BigEndian.Uint64(f.body), f.body[8:]
}

// withID puts the id of an ask before what follows it.
func withID(id uint64, rest []byte) []byte {
	b := make([]byte, 0, 8+len(rest))
	return append(binary.BigEndian.AppendUint64(b, id), rest...)
}

// endLen is the length of the body of a frameEnd.
const endLen = 8 + 4 + 1

// answerEnd is the end of an answer.
type answerEnd struct {
	id    uint64
	parts uint32 // how many deltas the answer had
	ready bool   // whether the node that answered has finished its own first sync
}

func (e answerEnd) encode() []byte {
	b := binary.BigEndian.AppendUint64(make([]byte, 0, endLen), e.id)
	b = binary.BigEndian.AppendUint32(b, e.parts)
	if e.ready {
		return append(b, 1)
	}
	return append(b, 0)
}

// answerEnd parses the body of a frameEnd, whose length was checked.
func (f frame) answerEnd() answerEnd {
	return answerEnd{
		id:    binary.BigEndian.Uint64(f.body),
		parts: binary.BigEndian.Uint32(f.body[8:]),
		ready: f.body[12] == 1,
	}
}

// metaVersion is the first byte of a meta. Another one is refused.
const metaVersion = 1

// metaHead is the length of what every meta has: version, flags, tag, author.
const metaHead = 1 + 1 + 1 + 8

// The flags of a meta.
const (
	// metaLeaving says that the node is about to leave. memberlist does not tell whether a member
	// left or died; this does.
	metaLeaving = 1 << iota
	// metaNumbered says that the node sends and reads numbered messages.
	metaNumbered
	// metaClusterID says that the id of the cluster follows the author. Nodes of earlier releases
	// would take it for a URL.
	metaClusterID
	// metaRelays says that the node reads frameRelay.
	metaRelays
)

// meta is what a node tells the others about itself with its membership.
type meta struct {
	author    uint64
	tag       uint8
	leaving   bool
	numbered  bool   // it sends and reads numbered messages
	relays    bool   // it reads frameRelay
	clusterID uint64 // that it keeps on disk; 0 if it has none, or does not show it
	urls      []string
}

// encode returns the meta in at most limit bytes, without the last URLs if they do not
// fit.
func (m meta) encode(limit int) []byte {
	flags := byte(0)
	if m.leaving {
		flags |= metaLeaving
	}
	if m.numbered {
		flags |= metaNumbered
	}
	if m.relays {
		flags |= metaRelays
	}
	b := binary.BigEndian.AppendUint64([]byte{metaVersion, flags, m.tag}, m.author)
	if m.clusterID != 0 {
		b[1] |= metaClusterID
		b = binary.BigEndian.AppendUint64(b, m.clusterID)
	}
	for _, u := range m.urls {
		longer := append(binary.AppendUvarint(b, uint64(len(u))), u...)
		if len(longer) > limit {
			break
		}
		b = longer
	}
	return b
}

// decodeMeta is the reverse of encode.
func decodeMeta(b []byte) (meta, error) {
	if len(b) == 0 {
		return meta{}, errors.New("meta: empty")
	}
	if b[0] != metaVersion {
		return meta{}, fmt.Errorf("meta: unsupported version %d, expected %d", b[0], metaVersion)
	}
	if len(b) < metaHead {
		return meta{}, errors.New("meta: too short")
	}
	m := meta{
		leaving: b[1]&metaLeaving != 0, numbered: b[1]&metaNumbered != 0, relays: b[1]&metaRelays != 0,
		tag: b[2], author: binary.BigEndian.Uint64(b[3:]),
	}
	if m.author == 0 {
		return meta{}, errors.New("meta: missing author")
	}
	hasID := b[1]&metaClusterID != 0
	if b = b[metaHead:]; hasID {
		if len(b) < 8 {
			return meta{}, errors.New("meta: missing cluster id")
		}
		m.clusterID, b = binary.BigEndian.Uint64(b), b[8:]
	}
	for len(b) > 0 {
		size, n := binary.Uvarint(b)
		if n <= 0 || size > uint64(len(b)-n) {
			return meta{}, errors.New("meta: invalid client URL")
		}
		m.urls = append(m.urls, string(b[n:n+int(size)]))
		b = b[n+int(size):]
	}
	return m, nil
}
