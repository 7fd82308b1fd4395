package procs

import (
	"bufio"
	"encoding/binary"
	"encoding/hex"
	"net/netip"
	"os"
	"strconv"
	"strings"
)

// Listeners returns the TCP addresses on which somebody listens in this process's network namespace.
func Listeners() []netip.AddrPort {
	return append(listening("/proc/net/tcp"), listening("/proc/net/tcp6")...)
}

// listening returns the addresses in a list of the kernel's on which somebody listens. They come before the connections.
func listening(path string) (addrs []netip.AddrPort) {
	list, err := os.Open(path)
	if err != nil {
		return nil
	}
	defer func() { _ = list.Close() }() // It was only read.
	rows := bufio.NewScanner(list)
	for rows.Scan(); rows.Scan(); { // The first row has the titles.
		const listens = "0A"
		words := strings.Fields(rows.Text())
		if len(words) < 4 || words[3] != listens {
			break
		}
		addrs = append(addrs, parseKernelAddr(words[1]))
	}
	return addrs
}

// parseKernelAddr reads an address such as 0100007F:1F90, whose IP is written in words of four bytes in the machine's order.
func parseKernelAddr(s string) netip.AddrPort {
	host, port, _ := strings.Cut(s, ":")
	raw, err := hex.DecodeString(host)
	number, err2 := strconv.ParseUint(port, 16, 16)
	if err != nil || err2 != nil {
		return netip.AddrPort{}
	}
	for i := 0; i+4 <= len(raw); i += 4 {
		binary.NativeEndian.PutUint32(raw[i:], binary.BigEndian.Uint32(raw[i:]))
	}
	ip, _ := netip.AddrFromSlice(raw)
	return netip.AddrPortFrom(ip, uint16(number))
}
