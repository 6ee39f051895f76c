// Verifies receipts with the code of Go's checksum database, which knows nothing of zipnet. This file only splits lines.
//
//	verify_receipts KEYS RECEIPT...
//
// KEYS is a file with what `zipnet receipt keys` prints. Each of these keys must have signed.
package main

import (
	"encoding/base64"
	"fmt"
	"log"
	"os"
	"strconv"
	"strings"

	"golang.org/x/mod/sumdb/note"
	"golang.org/x/mod/sumdb/tlog"
)

func main() {
	log.SetFlags(0)
	need(len(os.Args) > 2, "usage: verify_receipts KEYS RECEIPT...")
	var keys []note.Verifier
	for _, key := range strings.Fields(string(must(os.ReadFile(os.Args[1])))) {
		keys = append(keys, must(note.NewVerifier(key)))
	}
	for _, path := range os.Args[2:] {
		log.SetPrefix(path + ": ")
		verify(string(must(os.ReadFile(path))), keys)
	}
}

func verify(receipt string, keys []note.Verifier) {
	head, signed, _ := strings.Cut(receipt, "\n\n")
	opened := must(note.Open([]byte(signed), note.VerifierList(keys...)))
	need(len(opened.Sigs) == len(keys), "a server has not signed")
	checkpoint := strings.Split(opened.Text, "\n")
	need(len(checkpoint) > 3 && strings.HasPrefix(checkpoint[0], "zipnet/round/"), "no checkpoint of a round")
	size, root := must(strconv.ParseInt(checkpoint[1], 10, 64)), must(tlog.ParseHash(checkpoint[2]))

	lines := strings.Split(head, "\n")
	need(len(lines) > 1 && lines[0] == "c2sp.org/tlog-proof@v1", "no proof")
	lines = lines[1:]
	var message []byte
	if strings.HasPrefix(lines[0], "extra ") {
		message, lines = must(base64.StdEncoding.DecodeString(lines[0][len("extra "):])), lines[1:]
	}
	need(len(lines) > 0 && strings.HasPrefix(lines[0], "index "), "no index")
	index := must(strconv.ParseInt(lines[0][len("index "):], 10, 64))
	var path tlog.RecordProof
	for _, line := range lines[1:] {
		path = append(path, must(tlog.ParseHash(line)))
	}
	need(tlog.CheckRecord(path, size, root, index, tlog.RecordHash(message)) == nil, "the message is not in the tree")
	fmt.Printf("%s has %q\n", checkpoint[0], message)
}

func must[T any](value T, err error) T {
	need(err == nil, err)
	return value
}

func need(holds bool, otherwise any) {
	if !holds {
		log.Fatal(otherwise)
	}
}
