package ipc

import (
	"fmt"
	"io"
	"os"

	"golang.org/x/sys/unix"
)

const (
	// largeMarker is the packet that stands for the message in its attached file.
	largeMarker = "large"
	// maxLarge is the size limit of such a message, in bytes.
	maxLarge = 16 << 20
)

// sendLarge sends an encoded message that does not fit into a packet.
func (c *Conn) sendLarge(encoded []byte, attachment *os.File) error {
	if attachment != nil || len(encoded) > maxLarge {
		return fmt.Errorf("a message of %d bytes is too large", len(encoded))
	}
	fd, err := unix.MemfdCreate("keepmesh-message", unix.MFD_CLOEXEC)
	if err != nil {
		return fmt.Errorf("creating a memory file for a message: %w", err)
	}
	file := os.NewFile(uintptr(fd), "message")
	defer file.Close()
	if _, err := file.WriteAt(encoded, 0); err != nil {
		return err
	}
	return c.sendPacket([]byte(largeMarker), file)
}

// receiveLarge decodes and closes the file of a large message.
func receiveLarge(file *os.File) (*Message, error) {
	defer file.Close()
	encoded, err := io.ReadAll(file)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrUndecodable, err)
	}
	m, err := decode(encoded)
	if err != nil {
		return nil, fmt.Errorf("%w of %d bytes: %w", ErrUndecodable, len(encoded), err)
	}
	return m, nil
}
