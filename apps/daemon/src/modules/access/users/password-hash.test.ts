import { scryptSync } from 'node:crypto';
import { describe, expect, it } from 'vitest';
import { createPasswordHasher } from './password-hash';

const cheap = createPasswordHasher({ cost: { ln: 4, r: 8, p: 1 } });

describe('a password at rest', () => {
  it('is known again, and no other is', async () => {
    const stored = await cheap.hash('four grey herons');
    expect(stored).toMatch(/^\$scrypt\$ln=4,r=8,p=1\$[A-Za-z0-9+/]{22}\$[A-Za-z0-9+/]{43}$/);
    expect(await cheap.verify('four grey herons', stored)).toBe(true);
    expect(await cheap.verify('four grey heron', stored)).toBe(false);
    expect(await cheap.hash('four grey herons')).not.toBe(stored);
  });

  it('is what scrypt makes of it, by the settings that OWASP names', async () => {
    const salt = Buffer.alloc(16, 7);
    const stored = await createPasswordHasher().hash('four grey herons', salt);
    const expected = scryptSync('four grey herons', salt, 32, { N: 32_768, r: 8, p: 3, maxmem: 2 ** 27 });
    expect(stored).toBe(
      `$scrypt$ln=15,r=8,p=3$${salt.toString('base64').replace(/=+$/, '')}$${expected.toString('base64').replace(/=+$/, '')}`,
    );
  });

  it('is verified by the settings it was made with, and known as weak by later ones', async () => {
    const strict = createPasswordHasher({ cost: { ln: 5, r: 8, p: 1 } });
    const stored = await cheap.hash('four grey herons');
    expect(await strict.verify('four grey herons', stored)).toBe(true);
    expect(strict.isWeak(stored)).toBe(true);
    expect(cheap.isWeak(stored)).toBe(false);
  });

  it('that does not exist is wrong, whatever is tried', async () => {
    for (const stored of [null, '', 'plain', '$scrypt$ln=99,r=8,p=1$$'])
      expect(await cheap.verify('', stored)).toBe(false);
  });

  it('is refused when more wait than can be served soon; those that wait are served', async () => {
    const all = await Promise.allSettled(Array.from({ length: 80 }, () => cheap.hash('four grey herons')));
    const refused = all.filter((each) => each.status === 'rejected');
    expect(refused).toHaveLength(80 - 2 - 64);
    expect(refused[0]).toMatchObject({ reason: { code: 'RATE_LIMITED', data: { retryAfterSeconds: 5 } } });
    expect(await cheap.hash('again')).toContain('$scrypt$');
  });
});
