import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { silentLogger } from '@quorate/kit/logger';
import { createClusterCa } from '@quorate/pki/ca';
import { loadRevocationList, parseRevocationList, type RevokedCertificate } from '@quorate/pki/revocation-list';
import type { ClusterCa } from '@quorate/pki/types';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { createRevocations } from './revocations';

const { signal } = new AbortController();
const REVOKED: RevokedCertificate = { serial: '4a01', atMs: Date.UTC(2026, 10, 21) };
let pkiDir: string;
/** The contents of the fake etcd store. */
let stored: RevokedCertificate[];
beforeEach(async () => {
  pkiDir = await mkdtemp(join(tmpdir(), 'quorate-ended-'));
  stored = [];
});
afterEach(() => rm(pkiDir, { recursive: true, force: true }));

/** Creates the revocation list as a starting replica does, from the file on disk. */
const startReplica = async (ca: ClusterCa, trust = ca.certPem) =>
  createRevocations({
    store: { list: async () => stored, add: async (more) => void stored.push(...more) },
    pkiDir,
    initial: await loadRevocationList(ca, pkiDir),
    ca: () => ca,
    trust: { pem: trust },
    clock: { now: () => REVOKED.atMs + 1_000 },
    logger: silentLogger,
  });

it('keeps a revocation after a restore of older data, and writes it back to etcd', async () => {
  const ca = await createClusterCa({ now: Date.now });
  stored = [REVOKED];
  await (await startReplica(ca)).follow(signal);
  stored = [];
  const restored = await startReplica(ca);
  expect(restored.revokedAt({ serialNumber: '4A01' })).toBe(REVOKED.atMs);
  await restored.follow(signal);
  expect(stored).toEqual([REVOKED]);
});

it('keeps a revocation after a CA rotation, and signs the list with the new CA', async () => {
  const oldCa = await createClusterCa({ now: Date.now });
  const newCa = await createClusterCa({ now: Date.now });
  stored = [REVOKED];
  await (await startReplica(oldCa)).follow(signal);
  const rotated = await startReplica(newCa, oldCa.certPem + newCa.certPem);
  expect(rotated.revokedAt({ serialNumber: '4A01' })).toBe(REVOKED.atMs);
  await rotated.follow(signal);
  expect(await parseRevocationList(Buffer.from(rotated.list() ?? '', 'base64'), newCa.certPem)).toEqual([REVOKED]);
});
