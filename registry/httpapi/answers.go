package httpapi

import (
	"fmt"
	"sync"
)

const (
	// largeAnswer is the capacity in bytes from which an answer counts. Smaller ones fit into the
	// buffers of the kernel, so that they wait for no client.
	largeAnswer = 16 << 10

	// maxBackups is how many backups are sent at a time. Each keeps in memory what has changed since.
	maxBackups = 4
)

// answers are the large answers under way. A client that does not read has its answer held in
// memory until it is cut off.
type answers struct {
	limit   int64 // 0 for none
	mu      sync.Mutex
	bytes   int64
	texts   map[*byte]int // how many requests each text answers, by its first byte
	backups int
}

// take makes room for n bytes and tells whether there is any. When nothing else is under way
// there is, whatever the limit.
func (s *answers) take(n int) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.takeLocked(n)
}

func (s *answers) takeLocked(n int) bool {
	if s.limit > 0 && s.bytes > 0 && s.bytes+int64(n) > s.limit {
		return false
	}
	s.bytes += int64(n)
	return true
}

func (s *answers) give(n int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.bytes -= int64(n)
}

// begin is take for a text that may answer several requests. It counts once.
func (s *answers) begin(text []byte) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.texts[&text[0]] == 0 && !s.takeLocked(cap(text)) {
		return false
	}
	s.texts[&text[0]]++
	return true
}

func (s *answers) end(text []byte) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.texts[&text[0]]--; s.texts[&text[0]] == 0 {
		delete(s.texts, &text[0])
		s.bytes -= int64(cap(text))
	}
}

func (s *answers) inUse() int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.bytes
}

// beginAnswer takes the text of an answer into account until endAnswer, if it is large. It is
// false when there is no room for it.
func (cl *ClientLimits) beginAnswer(text []byte) bool {
	return cl == nil || cap(text) < largeAnswer || cl.answers.begin(text)
}

func (cl *ClientLimits) endAnswer(text []byte) {
	if cl != nil && cap(text) >= largeAnswer {
		cl.answers.end(text)
	}
}

// encode makes a text of about size bytes. It returns nil when there is no room for it.
func (cl *ClientLimits) encode(size int, encode func() []byte) []byte {
	if cl == nil || size < largeAnswer {
		return encode()
	}
	if !cl.answers.take(size) {
		return nil
	}
	defer cl.answers.give(size)
	return encode()
}

// noRoom is the refusal of an answer for which there is no room.
func (cl *ClientLimits) noRoom() *refusal {
	return cl.refuse(LimitAnswers, fmt.Sprintf("responses in progress use %d bytes; the limit is %d (max-answers)", cl.answers.inUse(), cl.answers.limit))
}

// beginBackup takes a backup into account until release is called.
func (cl *ClientLimits) beginBackup() (release func(), refused *refusal) {
	if cl == nil {
		return func() {}, nil
	}
	s := &cl.answers
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.backups == maxBackups {
		return nil, cl.refuse(LimitAnswers, fmt.Sprintf("%d backups are already in progress", maxBackups))
	}
	s.backups++
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.backups--
	}, nil
}
