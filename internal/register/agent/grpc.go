package agent

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"net/http"
	"strconv"
)

// A call of gRPC is a POST over HTTP/2 without TLS. Its bodies have a byte for compression, the length in four bytes, and a message.
// The messages of health checks have one field each, so that a library for them would be most of this program.

// grpcHeader is the length of what is before a message.
const grpcHeader = 5

// serving is the answer whose status is SERVING.
var serving = []byte{0x08, 0x01}

// grpcProbe asks the standard health service about a service of the server; an empty name is the server itself.
func grpcProbe(address, service string) probe {
	protocols := new(http.Protocols)
	protocols.SetUnencryptedHTTP2(true)
	client := &http.Client{Transport: &http.Transport{Protocols: protocols, DisableKeepAlives: true}}
	var message []byte
	if service != "" {
		message = append(binary.AppendUvarint([]byte{0x0a}, uint64(len(service))), service...)
	}
	body := append(binary.BigEndian.AppendUint32([]byte{0}, uint32(len(message))), message...) //nolint:gosec // A name is short.
	return func(ctx context.Context) error {
		req, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+address+"/grpc.health.v1.Health/Check", bytes.NewReader(body))
		if err != nil {
			return err
		}
		req.Header.Set("Content-Type", "application/grpc")
		req.Header.Set("Te", "trailers")
		resp, err := client.Do(req)
		if err != nil {
			return err
		}
		defer resp.Body.Close()
		return checkHealth(resp)
	}
}

// checkHealth returns nil if the answer says that the service is serving.
func checkHealth(resp *http.Response) error {
	answer, err := io.ReadAll(io.LimitReader(resp.Body, 1<<10))
	if err != nil {
		return err
	}
	status, reason := resp.Trailer.Get("Grpc-Status"), resp.Trailer.Get("Grpc-Message")
	if status == "" { // An answer without a body has them in its header.
		status, reason = resp.Header.Get("Grpc-Status"), resp.Header.Get("Grpc-Message")
	}
	switch code, err := strconv.ParseUint(status, 10, 8); {
	case err != nil:
		return answerError(fmt.Sprintf("HTTP status %d without a gRPC status", resp.StatusCode))
	case code != 0:
		return fmt.Errorf("%w: %s", answerError(fmt.Sprintf(`gRPC status "%d"`, code)), reason)
	case len(answer) < grpcHeader || !bytes.Equal(answer[grpcHeader:], serving):
		return answerError("the gRPC health status is not SERVING")
	}
	return nil
}
