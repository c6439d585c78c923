// Encodes and decodes values as a Go application does, for tests/suite/value/spoiled/generated.rs.
//
// Each line of stdin is "encode FORMAT HEX" or "decode FORMAT HEX". The answer is one line with the result in hex, or
// "error". Needs Debian's golang-github-klauspost-compress-dev.
package main

import (
	"bufio"
	"bytes"
	"compress/gzip"
	"compress/zlib"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"os"
	"strings"

	"github.com/klauspost/compress/s2"
	"github.com/klauspost/compress/snappy"
	"github.com/klauspost/compress/zstd"
)

// A record is an application's own layout: a version byte, 4 bytes that look random, a length of 2 bytes, the content,
// and a small counter.
const (
	recordVersion   = 0xe7
	recordHeaderLen = 7
)

type writer interface {
	io.WriteCloser
	Flush() error
}

func must(err error) {
	if err != nil {
		panic(err)
	}
}

func encode(format string, content []byte) []byte {
	var out bytes.Buffer
	var w writer
	switch format {
	case "gzip":
		w = gzip.NewWriter(&out)
	case "zlib":
		w = zlib.NewWriter(&out)
	case "zstd":
		encoder, err := zstd.NewWriter(&out, zstd.WithEncoderConcurrency(1))
		must(err)
		w = encoder
	case "framed-snappy":
		w = snappy.NewBufferedWriter(&out)
	case "snappy":
		return snappy.Encode(nil, content)
	case "s2":
		return s2.Encode(nil, content)
	case "record":
		hash := crc32.ChecksumIEEE(content)
		record := binary.BigEndian.AppendUint32([]byte{recordVersion}, hash)
		record = binary.BigEndian.AppendUint16(record, uint16(len(content)))
		return append(append(record, content...), byte(8+hash%3))
	default:
		panic("unknown format " + format)
	}
	_, err := w.Write(content)
	must(err)
	// After a flush, zstd's writer declares its whole window.
	must(w.Flush())
	must(w.Close())
	return out.Bytes()
}

func decode(format string, value []byte) ([]byte, error) {
	input := bytes.NewReader(value)
	var r io.Reader
	var err error
	switch format {
	case "gzip":
		r, err = gzip.NewReader(input)
	case "zlib":
		r, err = zlib.NewReader(input)
	case "zstd":
		decoder, err := zstd.NewReader(nil, zstd.WithDecoderConcurrency(1))
		must(err)
		defer decoder.Close()
		return decoder.DecodeAll(value, nil)
	case "framed-snappy":
		r = snappy.NewReader(input)
	case "snappy":
		return s2.Decode(nil, value)
	case "record":
		end := len(value) - 1
		if end < recordHeaderLen || value[0] != recordVersion ||
			int(binary.BigEndian.Uint16(value[recordHeaderLen-2:])) != end-recordHeaderLen {
			return nil, errors.New("no record")
		}
		return value[recordHeaderLen:end], nil
	default:
		panic("unknown format " + format)
	}
	if err != nil {
		return nil, err
	}
	content, err := io.ReadAll(r)
	if err == nil && input.Len() > 0 {
		err = errors.New("trailing bytes")
	}
	return content, err
}

func main() {
	lines := bufio.NewScanner(os.Stdin)
	lines.Buffer(nil, 16<<20)
	for lines.Scan() {
		words := strings.Split(lines.Text(), " ")
		input, err := hex.DecodeString(words[2])
		must(err)
		if words[0] == "encode" {
			fmt.Printf("%x\n", encode(words[1], input))
		} else if content, err := decode(words[1], input); err == nil {
			fmt.Printf("%x\n", content)
		} else {
			fmt.Println("error")
		}
	}
	must(lines.Err())
}
