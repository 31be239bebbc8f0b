import { execFileSync } from 'node:child_process';
import { mkdir, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { createClusterCa } from './ca';
import { ensureLeaves } from './leaf-files';
import {
  loadRevocationList,
  parseRevocationList,
  readLocalSerials,
  revocationFile,
  saveRevocationList,
  signRevocationList,
} from './revocation-list';
import type { ClusterCa } from './types';

const AT_MS = Date.UTC(2026, 10, 21, 3, 15);
const revoked = [
  { serial: '4a0102030405060708090a0b0c0d0e0f', atMs: AT_MS },
  { serial: 'f00102', atMs: AT_MS + 1_000 },
  { serial: '7', atMs: AT_MS },
];

let dir: string;
beforeEach(async () => {
  dir = await mkdtemp(join(tmpdir(), 'quorate-crl-'));
});
afterEach(() => rm(dir, { recursive: true, force: true }));

const createCa = (): Promise<ClusterCa> => createClusterCa({ now: Date.now });

describe('the certificate revocation list', () => {
  it('is accepted only if the CA that signed it is trusted', async () => {
    const ca = await createCa();
    const other = await createCa();
    const der = await signRevocationList(ca, dir, { revoked, nowMs: AT_MS });
    expect(await parseRevocationList(der, other.certPem + ca.certPem)).toEqual(revoked);
    await expect(parseRevocationList(der, other.certPem)).rejects.toMatchObject({ code: 'CERT_INVALID' });
    await expect(parseRevocationList(der.subarray(0, 90), ca.certPem)).rejects.toMatchObject({ code: 'CERT_INVALID' });
  });

  it('can be verified and read by OpenSSL', async () => {
    const ca = await createCa();
    await writeFile(join(dir, 'ca.crt'), ca.certPem);
    await writeFile(join(dir, 'list.crl'), await signRevocationList(ca, dir, { revoked, nowMs: AT_MS }));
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

  it('keeps the saved entries if the CRL file cannot be written', async () => {
    const ca = await createCa();
    await saveRevocationList(ca, dir, { revoked, nowMs: AT_MS });
    await rm(revocationFile(dir));
    await mkdir(revocationFile(dir));
    await expect(loadRevocationList(ca, dir)).rejects.toThrow();
    await rm(revocationFile(dir), { recursive: true });
    expect(await loadRevocationList(ca, dir)).toMatchObject({ saved: { revoked }, isLost: false });
  });

  it('is created even without the CA key, and is repaired if a file is corrupt', async () => {
    const ca = await createCa();
    await ensureLeaves({ dir, ca, clusterId: ca.clusterId, generation: 1, memberName: 'n1', hosts: ['127.0.0.1'] });
    expect(new Set(await readLocalSerials(dir)).size).toBe(3);
    const learner = { ...ca, keyPem: null };
    expect(await loadRevocationList(learner, dir)).toMatchObject({
      saved: { revoked: [], signedBy: null },
      isLost: false,
    });
    await saveRevocationList(ca, dir, { revoked, nowMs: AT_MS });
    const original = await readFile(revocationFile(dir));
    await writeFile(revocationFile(dir), 'no list');
    expect(await loadRevocationList(ca, dir)).toMatchObject({
      saved: { revoked, signedBy: ca.fingerprint },
      isLost: false,
    });
    expect(await readFile(revocationFile(dir))).toEqual(original);
    await writeFile(join(dir, 'revoked.json'), '{');
    expect(await loadRevocationList(ca, dir)).toMatchObject({ saved: { revoked: [] }, isLost: true });
    expect(await parseRevocationList(await readFile(revocationFile(dir)), ca.certPem)).toEqual([]);
  });
});
