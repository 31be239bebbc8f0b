import { readFileSync } from 'node:fs';
import { expect, it } from 'vitest';
import { QUORATE_VERSION } from '../version';
import { checkIdentityVersion, checkVersion, OLDEST_SUPPORTED_SERIES } from './oldest-supported';

const source = { subject: 'the peer runs' };

it('declares the oldest supported series in the Debian package, where earlier releases read it', () => {
  const control = readFileSync(new URL('../../../../deploy/debian/quorate.control', import.meta.url), 'utf8');
  expect(control).toContain(`\nQuorate-Upgrades-From: ${OLDEST_SUPPORTED_SERIES}\n`);
});

it.each([QUORATE_VERSION, '0.5.0', '0.5.12', '0.10.0', '1.0.0'])('accepts version %s', (version) => {
  expect(checkVersion(version, source)).toBeNull();
});

it.each([
  ['0.4.11', 'Quorate 0.4.11'],
  [undefined, 'an older version of Quorate'],
])('rejects version %s', (version, found) => {
  expect(checkVersion(version, source)).toMatchObject({
    code: 'UPGRADE_UNSUPPORTED',
    message: `the peer runs ${found}, but this release supports only Quorate 0.5 and newer`,
  });
});

it.each(['{"v":1', '{}'])('leaves the invalid identity file %s to its reader', (text) => {
  expect(checkIdentityVersion(text, source)).toBeNull();
});
