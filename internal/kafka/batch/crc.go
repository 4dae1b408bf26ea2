package batch

import "hash/crc32"

//nolint:gochecknoglobals // read-only; hash/crc32 recognizes this pointer and then uses hardware instructions
var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// CheckCRC computes the checksum of the batch and returns a *CorruptError if it differs from the stored one.
func (b Batch) CheckCRC() error {
	var got uint32
	if b.legacy() {
		got = crc32.ChecksumIEEE(b[magicAt:])
	} else {
		got = crc32.Checksum(b[attrsAt:], castagnoli)
	}
	if want := b.CRC(); got != want {
		return corrupt(b, "crc", want, "the checksum does not match the contents of the batch")
	}
	return nil
}

// shiftCRC advances the CRC-32C value c over n zero bytes. Mathematically, it multiplies c by x^(8n) modulo the CRC
// polynomial. Because a CRC is linear, this lets Patch update a batch's CRC after a header change without reading the
// payload.
func shiftCRC(c uint32, n int) uint32 {
	// powers[k] is x^(8·2^k), the square of powers[k-1]. A batch length has at most 31 bits.
	powers := [31]uint32{
		0x00800000, 0x00008000, 0x82f63b78, 0x6ea2d55c, 0x18b8ea18, 0x510ac59a, 0xb82be955, 0xb8fdb1e7,
		0x88e56f72, 0x74c360a4, 0xe4172b16, 0x0d65762a, 0x35d73a62, 0x28461564, 0xbf455269, 0xe2ea32dc,
		0xfe7740e6, 0xf946610b, 0x3c204f8f, 0x538586e3, 0x59726915, 0x734d5309, 0xbc1ac763, 0x7d0722cc,
		0xd289cabe, 0xe94ca9bc, 0x05b74f3f, 0xa51e1f42, 0x40000000, 0x20000000, 0x08000000,
	}
	for k := 0; n > 0; k, n = k+1, n>>1 {
		if n&1 != 0 {
			c = mulCRC(c, powers[k])
		}
	}
	return c
}

// mulCRC multiplies two polynomials modulo the CRC-32C polynomial. It uses the reflected form, where bit 31 is x⁰.
func mulCRC(a, b uint32) uint32 {
	const polynomial = 0x82F63B78
	var product uint32
	for range 32 {
		product ^= b & uint32(int32(a)>>31)
		a <<= 1
		b = b>>1 ^ polynomial&-(b&1)
	}
	return product
}
