import { execFileSync } from 'node:child_process';
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import type { ClusterCa } from './api';
import { certifyCa, createClusterCa } from './ca';
import { generateKey } from './keys';
import { ensureLeaves } from './leaf-files';
import {
  openRevocationList,
  ownSerials,
  readRevocationList,
  revocationFile,
  saveRevocationList,
  writeRevocationList,
} from './revocation-list';

const AT_MS = Date.UTC(2026, 10, 21, 3, 15);
const ended = [
  { serial: '4a0102030405060708090a0b0c0d0e0f', atMs: AT_MS },
  { serial: 'f00102', atMs: AT_MS + 1_000 },
  { serial: '7', atMs: AT_MS },
];

let dir: string;
beforeEach(async () => {
  dir = await mkdtemp(join(tmpdir(), 'quorate-crl-'));
});
afterEach(() => rm(dir, { recursive: true, force: true }));

const caOf = async (type: 'ec' | 'rsa'): Promise<ClusterCa> =>
  type === 'ec'
    ? createClusterCa({ now: Date.now })
    : certifyCa({ clusterId: '0123456789abcdef', key: await generateKey('rsa'), nowMs: Date.now() });

describe('a list of ended certificates', () => {
  it.each(['ec', 'rsa'] as const)(
    'is signed by a CA with a key of type %s, and read by whoever trusts that one',
    async (type) => {
      const ca = await caOf(type);
      const other = await caOf('ec');
      const der = await writeRevocationList(ca, dir, { ended, nowMs: AT_MS });
      expect(await readRevocationList(der, other.certPem + ca.certPem)).toEqual(ended);
      await expect(readRevocationList(der, other.certPem)).rejects.toMatchObject({ code: 'CERT_INVALID' });
      await expect(readRevocationList(der.subarray(0, 90), ca.certPem)).rejects.toMatchObject({ code: 'CERT_INVALID' });
    },
  );

  it('is one for openssl as well, with its CA and its serials', async () => {
    const ca = await caOf('ec');
    await writeFile(join(dir, 'ca.crt'), ca.certPem);
    await writeFile(join(dir, 'list.crl'), await writeRevocationList(ca, dir, { ended, nowMs: AT_MS }));
    const args = [
      'crl',
      '-in',
      join(dir, 'list.crl'),
      '-inform',
      'DER',
      '-CAfile',
      join(dir, 'ca.crt'),
      '-text',
      '-noout',
    ];
    const text = execFileSync('openssl', args, { encoding: 'utf8', stdio: ['ignore', 'pipe', 'pipe'] });
    expect(text).toContain('Serial Number: 4A0102030405060708090A0B0C0D0E0F');
    expect(text).toContain('Serial Number: F00102');
    expect(text).toContain('Version 2');
  });

  it('is there before etcd starts, also without the CA key, and is put right when somebody has damaged it', async () => {
    const ca = await caOf('ec');
    await ensureLeaves({ dir, ca, clusterId: ca.clusterId, generation: 1, memberName: 'n1', hosts: ['127.0.0.1'] });
    expect(new Set(await ownSerials(dir)).size).toBe(3);
    const learner = { ...ca, keyPem: null };
    expect(await openRevocationList(learner, dir)).toMatchObject({
      saved: { ended: [], signedBy: null },
      isLost: false,
    });
    await saveRevocationList(ca, dir, { ended, nowMs: AT_MS });
    const good = await readFile(revocationFile(dir));
    await writeFile(revocationFile(dir), 'no list');
    expect(await openRevocationList(ca, dir)).toMatchObject({
      saved: { ended, signedBy: ca.fingerprint },
      isLost: false,
    });
    expect(await readFile(revocationFile(dir))).toEqual(good);
    await writeFile(join(dir, 'ended.json'), '{');
    expect(await openRevocationList(ca, dir)).toMatchObject({ saved: { ended: [] }, isLost: true });
    expect(await readRevocationList(await readFile(revocationFile(dir)), ca.certPem)).toEqual([]);
  });
});
