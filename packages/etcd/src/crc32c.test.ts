import { describe, expect, it } from 'vitest';
import { crc32c } from './crc32c';

const bytes = (text: string) => Buffer.from(text, 'latin1');

describe('crc32c', () => {
  it.each([
    ['nothing', '', 0],
    ['the digits of the standard', '123456789', 0xe3069283],
    ['32 zeros (RFC 3720)', '\0'.repeat(32), 0x8a9136aa],
    ['32 bytes of ones (RFC 3720)', '\xff'.repeat(32), 0x62a8ab43],
  ])('knows %s', (_title, text, sum) => {
    expect(crc32c(0, bytes(text))).toBe(sum);
  });

  it('goes on where it stopped', () => {
    expect(crc32c(crc32c(0, bytes('1234')), bytes('56789'))).toBe(0xe3069283);
  });
});
