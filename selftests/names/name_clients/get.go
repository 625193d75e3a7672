// SPDX-License-Identifier: GPL-2.0
// Fetches http://NAME/ with Go's own resolver.
package main

import (
	"io"
	"net"
	"os"
)

func main() {
	connection, err := net.Dial("tcp", os.Args[1]+":80")
	if err != nil {
		panic(err)
	}
	io.WriteString(connection, "GET / HTTP/1.0\r\nHost: "+os.Args[1]+"\r\n\r\n")
	if bytes, err := io.Copy(os.Stdout, connection); bytes == 0 {
		panic(err)
	}
}
