package hookstest

import (
	"encoding/json"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
)

// SQS is a small SQS with one queue, whatever its name: JSON in, JSON out. Its zero value is ready.
type SQS struct {
	mu       sync.Mutex // guards what follows
	messages []*queued
	last     int // number of the latest receipt
}

type queued struct {
	body    string
	receipt string    // the latest one
	hidden  time.Time // until then nobody gets it
}

// A request has what those that [SQS] knows can have.
type request struct {
	MessageBody, ReceiptHandle                              string
	MaxNumberOfMessages, WaitTimeSeconds, VisibilityTimeout int
}

// Send adds a message.
func (s *SQS) Send(body string) { s.do("SendMessage", request{MessageBody: body}) }

// ServeHTTP implements [http.Handler].
func (s *SQS) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var in request
	if err := json.NewDecoder(r.Body).Decode(&in); err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	action := strings.TrimPrefix(r.Header.Get("X-Amz-Target"), "AmazonSQS.")
	out := s.do(action, in)
	for end := time.Now().Add(time.Duration(in.WaitTimeSeconds) * time.Second); action == "ReceiveMessage" && len(out) == 0 && time.Now().Before(end); {
		select {
		case <-time.After(5 * time.Millisecond):
			out = s.do(action, in)
		case <-r.Context().Done():
			return
		}
	}
	w.Header().Set("Content-Type", "application/x-amz-json-1.0")
	if out == nil {
		w.WriteHeader(http.StatusBadRequest)
		out = map[string]any{"__type": "com.amazonaws.sqs#ReceiptHandleIsInvalid"}
	}
	_ = json.NewEncoder(w).Encode(out) // The client sees what is missing.
}

// do returns nil for a request that is refused.
func (s *SQS) do(action string, in request) map[string]any {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := time.Now()
	hidden := now.Add(time.Duration(in.VisibilityTimeout) * time.Second)
	switch action {
	case "CreateQueue":
		return map[string]any{"QueueUrl": "http://127.0.0.1/queue"}
	case "SendMessage":
		s.messages = append(s.messages, &queued{body: in.MessageBody})
		return map[string]any{"MessageId": "1"}
	case "GetQueueAttributes":
		return map[string]any{"Attributes": s.count(now)}
	case "ReceiveMessage":
		return s.receive(now, hidden, in.MaxNumberOfMessages)
	}
	i := slices.IndexFunc(s.messages, func(m *queued) bool { return m.receipt == in.ReceiptHandle })
	switch {
	case i < 0:
		return nil
	case action == "DeleteMessage":
		s.messages = slices.Delete(s.messages, i, i+1)
	case action == "ChangeMessageVisibility":
		s.messages[i].hidden = hidden
	}
	return map[string]any{}
}

// receive returns an empty map if there is nothing.
func (s *SQS) receive(now, hidden time.Time, limit int) map[string]any {
	var all []map[string]string
	for _, m := range s.messages {
		if len(all) == limit {
			break
		}
		if m.hidden.After(now) {
			continue
		}
		s.last++
		m.receipt, m.hidden = strconv.Itoa(s.last), hidden
		all = append(all, map[string]string{"MessageId": "1", "ReceiptHandle": m.receipt, "Body": m.body})
	}
	if len(all) == 0 {
		return map[string]any{}
	}
	return map[string]any{"Messages": all}
}

func (s *SQS) count(now time.Time) map[string]string {
	visible := 0
	for _, m := range s.messages {
		if !m.hidden.After(now) {
			visible++
		}
	}
	return map[string]string{
		"ApproximateNumberOfMessages":           strconv.Itoa(visible),
		"ApproximateNumberOfMessagesNotVisible": strconv.Itoa(len(s.messages) - visible),
	}
}
