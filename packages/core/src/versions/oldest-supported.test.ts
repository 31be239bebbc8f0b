import { readFileSync } from 'node:fs';
import { expect, it } from 'vitest';
import { QUORATE_VERSION } from '../version';
import { checkIdentityVersion, checkVersion } from './oldest-supported';

const source = { subject: 'the peer runs' };
const peer = { ...source, isPeer: true };

it('tells 0.5.0, which reads the Debian package, to reject a rolling upgrade', () => {
  const control = readFileSync(new URL('../../../../deploy/debian/quorate.control', import.meta.url), 'utf8');
  const series = /^Quorate-Upgrades-From: (.+)$/m.exec(control)?.[1];
  expect(series).toBe('0.6');
  expect(checkVersion(series, peer)).toBeNull();
});

it('reads the data of 0.5.0, but shares no cluster with it', () => {
  expect(checkVersion('0.5.0', source)).toBeNull();
  expect(checkVersion('0.5.0', peer)?.message).toBe(
    'the peer runs Quorate 0.5.0, but this release supports only Quorate 0.6 and newer',
  );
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
