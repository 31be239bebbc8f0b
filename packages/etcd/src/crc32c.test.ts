import { describe, expect, it } from 'vitest';
import { crc32c } from './crc32c';

const bytes = (text: string) => Buffer.from(text, 'latin1');

describe('crc32c', () => {
  it.each([
    ['empty input', '', 0],
    ['the standard check string', '123456789', 0xe3069283],
    ['32 zeros (RFC 3720)', '\0'.repeat(32), 0x8a9136aa],
    ['32 bytes of ones (RFC 3720)', '\xff'.repeat(32), 0x62a8ab43],
  ])('computes the checksum of %s', (_title, text, sum) => {
    expect(crc32c(0, bytes(text))).toBe(sum);
  });

  it('continues from a previous checksum', () => {
    expect(crc32c(crc32c(0, bytes('1234')), bytes('56789'))).toBe(0xe3069283);
  });
});
